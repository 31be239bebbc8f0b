/** The schemas of checksums in hexadecimal form. Some tools print uppercase digits, which are converted to lowercase. */

import * as z from 'zod';

export const Sha256Schema = z
  .string()
  .regex(/^[0-9a-fA-F]{64}$/, 'must be a SHA-256 checksum (64 hex digits)')
  .toLowerCase();

export const Sha512Schema = z
  .string()
  .regex(/^[0-9a-fA-F]{128}$/, 'must be a SHA-512 checksum (128 hex digits)')
  .toLowerCase();
