// SPDX-License-Identifier: MIT
// The rules of `make lint` for JavaScript and TypeScript.
import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";
import typescript from "typescript-eslint";

export default defineConfig(
    js.configs.recommended,
    { languageOptions: { globals: globals.nodeBuiltin } },
    { files: ["**/*.cjs"], languageOptions: { globals: globals.node } },
    { files: ["**/*.{ts,mts,cts}"], extends: [typescript.configs.recommended] },
);
