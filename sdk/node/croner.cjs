// SPDX-License-Identifier: MIT
/* Loads croner when a service first needs it. Only CommonJS can do that without a promise. */
"use strict";

exports.loadCroner = () => require("croner");
