/** Passkeys (WebAuthn). Bytes travel as base64url; what begins is answered with a ticket, which any replica takes back once, within five minutes. */
import { z } from 'zod';
import { DisplayNameSchema } from '../access/user-name';

const bytes = (most: number) =>
  z
    .string()
    .min(1)
    .max(most)
    .regex(/^[\w-]+$/, 'base64url');
const short = bytes(1_400);
const long = bytes(8_192);
const passkeyId = z.string().min(1).max(64).describe('Passkey ID, as shown in the passkey list.');

export const PasskeySchema = z.object({
  id: z.string(),
  name: z.string(),
  /** The relying party: browsers offer it at this name and below. */
  rpId: z.string(),
  /** It asked for a PIN or a finger when it was made, and so does without the password. */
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
/** `algorithms`: COSE numbers, the preferred one first. `excludeCredentials`: credentials that the user has already. */
export const BeginPasskeyOutputSchema = PasskeyChallengeSchema.extend({
  userHandle: z.string(),
  algorithms: z.array(z.number()),
  excludeCredentials: z.array(z.string()),
});
export type BeginPasskeyOutput = z.infer<typeof BeginPasskeyOutputSchema>;

const answered = { ticket: z.string().min(1).max(2_048), credentialId: short, clientData: long };

export const AddPasskeyInputSchema = z.object({
  name: DisplayNameSchema.describe('A name that helps you recognize the passkey.'),
  credential: z
    .strictObject({ ...answered, attestation: long })
    .describe(
      'The ticket and the result of `navigator.credentials.create`: `credentialId`, `clientData` and `attestation`.',
    )
    .meta({ secret: true }),
});
export type AddPasskeyInput = z.output<typeof AddPasskeyInputSchema>;

export const PasskeyProofSchema = z
  .strictObject({ ...answered, authenticatorData: long, signature: short, userHandle: short.optional() })
  .describe(
    'The ticket and the result of `navigator.credentials.get`: `credentialId`, `clientData`, `authenticatorData`, `signature` and `userHandle`.',
  )
  .meta({ secret: true });
export type PasskeyProof = z.output<typeof PasskeyProofSchema>;
