/**
 * API schemas for consequences: side effects of a change that the caller must accept before the change is applied. See
 * `platform/consent/DESIGN.md` in the daemon.
 */
import * as z from 'zod';

const CONSEQUENCE_TYPES = [
  'backups-end',
  'filtering-ends',
  'ha-ends',
  'deletion-protection-ends',
  'vm-stops',
  'vm-may-be-running',
  'disks-reverted',
  'disk-data-exposed',
  'pool-overcommitted',
  'pool-access-remains',
  'setting-reset',
] as const;
export type ConsequenceType = (typeof CONSEQUENCE_TYPES)[number];

export const ConsequenceSchema = z.object({
  // A client must also be able to show the types of a newer version.
  type: z.string().describe(`One of ${CONSEQUENCE_TYPES.map((type) => `\`${type}\``).join(', ')}.`),
  subject: z.string().describe('The full name of the VM, the key of the setting, or the hardware.'),
  message: z.string().describe('A sentence that names the subject and what it loses.'),
});
export type Consequence = z.infer<typeof ConsequenceSchema>;

/** The `data` of the error `CONSEQUENCES_NOT_ACCEPTED`. */
export const PendingConsequencesSchema = z.object({
  consequences: z.array(ConsequenceSchema).describe('The first 100 consequences.'),
  total: z.number().int(),
  confirmation: z.string().describe('The value of `acceptConsequences` that accepts exactly these consequences.'),
});
export type PendingConsequences = z.infer<typeof PendingConsequencesSchema>;

/** The value of `acceptConsequences` that accepts any consequence. */
export const ACCEPT_ALL = 'all';

/** The input field of every mutation that can have consequences. */
export const CONSENT_FIELD = {
  acceptConsequences: z
    .string()
    .max(2 ** 20)
    .optional()
    .describe(
      'The `confirmation` of the consequences that you have reviewed, or `all`. Without it, a change that has consequences, such as the end of the backups of a VM, fails with CONSEQUENCES_NOT_ACCEPTED.',
    ),
};
