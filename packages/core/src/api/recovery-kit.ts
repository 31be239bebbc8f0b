/** API schemas for creating a recovery kit and for checking whether the latest kit is up to date. */
import * as z from 'zod';
import { PASSWORD_LENGTH } from '../access/password';
import { KIT_PROBLEMS, RecoveryKitSchema } from '../cluster-restore/recovery/kit';

/** `POST /v1/recovery-kit`: a request to create a recovery kit. */
export const CreateRecoveryKitInputSchema = z.object({
  passphrase: z
    .string()
    .min(PASSWORD_LENGTH.min)
    .max(PASSWORD_LENGTH.max)
    .describe('Passphrase that encrypts the recovery kit. A lost passphrase cannot be recovered.')
    .meta({ secret: true }),
  password: z
    .string()
    .min(1)
    .max(1024)
    .optional()
    .describe(
      'Your password. Not required on the admin socket, or if your account has no password and you signed in within the last 10 minutes.',
    )
    .meta({ secret: true }),
});

export const CreateRecoveryKitOutputSchema = z.object({ fileName: z.string(), kit: RecoveryKitSchema });
export type CreateRecoveryKitOutput = z.infer<typeof CreateRecoveryKitOutputSchema>;

/** `GET /v1/recovery-kit`: the state of the latest recovery kit. */
export const RecoveryKitStateSchema = z.object({
  /** The most recently created kit, or null if none was created. */
  last: z
    .object({
      createdAt: z.string(),
      createdBy: z.string(),
      caFingerprint: z.string(),
      clusterKeyId: z.string(),
      generation: z.number().int(),
    })
    .nullable(),
  /** Null if the latest kit contains the cluster's current CA and key, and the key of its replicated storage. */
  problem: z.enum(KIT_PROBLEMS).nullable(),
});
export type RecoveryKitState = z.infer<typeof RecoveryKitStateSchema>;
