// The addresses of keys and leases within the console.

import { quote } from "./binary.js";
import { leaseId } from "./ids.js";

export const keysAddress = (prefix, key = "", revision = "") => `#keys/${quote(prefix)}/${quote(key)}/${revision}`;
export const leaseAddress = (id) => `#leases/${leaseId(id)}`;
