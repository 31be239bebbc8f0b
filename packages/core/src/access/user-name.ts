// Validation of usernames and display names, shared by the API and its clients.

import * as z from 'zod';

/** The name that a user enters to sign in. Usernames are compared exactly, without normalization. */
export const UserNameSchema = z
  .string()
  .regex(
    /^[a-z0-9][a-z0-9._@-]{0,63}$/,
    'a username must be 1 to 64 lowercase letters, digits, ".", "_", "-" or "@", and must start with a letter or digit',
  );

/**
 * The name that the dashboard shows for a user, in any writing system. Control, format and line-breaking characters are
 * rejected, because they could alter how the surrounding text is displayed.
 */
export const DisplayNameSchema = z
  .string()
  .trim()
  .min(1, 'the name must not be empty')
  .max(80, 'the name must be at most 80 characters long')
  .regex(/^[^\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]+$/u, 'the name must not contain control characters');
