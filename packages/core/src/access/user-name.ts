import { z } from 'zod';

/** A user's name as it is typed at sign-in: lower-case letters, digits, ".", "_", "-" and "@"; compared as it is written. */
export const UserNameSchema = z
  .string()
  .regex(
    /^[a-z0-9][a-z0-9._@-]{0,63}$/,
    'a username must be 1 to 64 lowercase letters, digits, ".", "_", "-" or "@", and must start with a letter or digit',
  );

/** What people are called on the page: any script; no control, format or line-breaking characters, so that it cannot disguise what stands around it. */
export const DisplayNameSchema = z
  .string()
  .trim()
  .min(1, 'the name must not be empty')
  .max(80, 'the name must be at most 80 characters long')
  .regex(/^[^\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]+$/u, 'the name must not contain control characters');
