// SPDX-License-Identifier: MIT
/* "zmqnet/testing". testing.d.ts documents it. */
export { sandbox } from "./service/testing.js";
export { checkUpgrades } from "./service/upgrades.js";
