// The addresses of keys and leases within the console.

import { quote } from "./binary.js";

export const keysAddress = (prefix, key = "", revision = "") => `#keys/${quote(prefix)}/${quote(key)}/${revision}`;

/** The id of a lease or member as the commands print it. */
export const hexadecimal = (id) => BigInt(id).toString(16);
export const leaseAddress = (id) => `#leases/${id}`;
