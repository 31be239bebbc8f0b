/**
 * API schemas for passkeys (WebAuthn). Binary values are encoded as base64url. Starting a registration or a sign-in
 * returns a ticket, which any replica accepts once within five minutes.
 */
import * as z from 'zod';
import { DisplayNameSchema } from '../access/user-name';

const base64url = (maxLength: number) =>
  z
    .string()
    .min(1)
    .max(maxLength)
    .regex(/^[\w-]+$/, 'base64url');
const shortBytes = base64url(1_400);
const longBytes = base64url(8_192);
const passkeyId = z.string().min(1).max(64).describe('Passkey ID, as shown in the passkey list.');

export const PasskeySchema = z.object({
  id: z.string(),
  name: z.string(),
  /** The relying party ID. Browsers offer the passkey on this domain and its subdomains. */
  rpId: z.string(),
  /**
   * True if the passkey required user verification (a PIN or biometrics) when it was created. Such a passkey works
   * without the password.
   */
  isVerifying: z.boolean(),
  createdAt: z.string(),
  lastUsedAt: z.string().nullable(),
});
export type Passkey = z.infer<typeof PasskeySchema>;
export const ListPasskeysOutputSchema = z.object({ passkeys: z.array(PasskeySchema) });
export const PasskeyOutputSchema = z.object({ passkey: PasskeySchema });
export const RemovePasskeyInputSchema = z.object({ id: passkeyId, password: z.string().min(1).max(256) });
export const RenamePasskeyInputSchema = z.object({ id: passkeyId, name: DisplayNameSchema });

export const PasskeyChallengeSchema = z.object({ ticket: z.string(), challenge: z.string(), rpId: z.string() });
export type PasskeyChallenge = z.infer<typeof PasskeyChallengeSchema>;
/**
 * The options for registering a passkey. `algorithms` are COSE identifiers in order of preference. `excludeCredentials`
 * lists the user's existing credentials.
 */
export const StartPasskeyRegistrationOutputSchema = PasskeyChallengeSchema.extend({
  userHandle: z.string(),
  algorithms: z.array(z.number()),
  excludeCredentials: z.array(z.string()),
});
export type StartPasskeyRegistrationOutput = z.infer<typeof StartPasskeyRegistrationOutputSchema>;

const responseFields = { ticket: z.string().min(1).max(2_048), credentialId: shortBytes, clientData: longBytes };

export const AddPasskeyInputSchema = z.object({
  name: DisplayNameSchema.describe('A name that helps you recognize the passkey.'),
  credential: z
    .strictObject({ ...responseFields, attestation: longBytes })
    .describe(
      'The ticket and the result of `navigator.credentials.create`: `credentialId`, `clientData` and `attestation`.',
    )
    .meta({ secret: true }),
});
export type AddPasskeyInput = z.output<typeof AddPasskeyInputSchema>;

export const PasskeyAssertionSchema = z
  .strictObject({
    ...responseFields,
    authenticatorData: longBytes,
    signature: shortBytes,
    userHandle: shortBytes.optional(),
  })
  .describe(
    'The ticket and the result of `navigator.credentials.get`: `credentialId`, `clientData`, `authenticatorData`, `signature` and `userHandle`.',
  )
  .meta({ secret: true });
export type PasskeyAssertion = z.output<typeof PasskeyAssertionSchema>;
