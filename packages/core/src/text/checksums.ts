/** The schemas of checksums in hexadecimal form. */

import { z } from 'zod';

export const Sha256Schema = z.string().regex(/^[0-9a-f]{64}$/, 'must be a SHA-256 checksum (64 lowercase hex digits)');

export const Sha512Schema = z.string().regex(/^[0-9a-f]{128}$/, 'must be a SHA-512 checksum in lowercase hexadecimal');
