// SPDX-License-Identifier: MIT
// The rules of `make lint` for JavaScript and TypeScript.
import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";
import typescript from "typescript-eslint";

const IN_BROWSER = ["src/tools/http/page.js", "examples/appliance/admin.js"];

export default defineConfig(
    js.configs.recommended,
    { ignores: IN_BROWSER, languageOptions: { globals: globals.nodeBuiltin } },
    { files: IN_BROWSER, languageOptions: { globals: globals.browser } },
    { files: ["**/*.cjs"], languageOptions: { globals: globals.node } },
    { files: ["**/*.{ts,mts,cts}"], extends: [typescript.configs.recommended] },
);
