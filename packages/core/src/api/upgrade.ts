/** Bringing every replica to other programs that are on the hosts, one after the other, while the cluster serves. `/v1/upgrade`. */
import { z } from 'zod';
import { MemberIdSchema } from '../cluster/member';
import { EtcdFilesSchema, GivenProgramSchema, PROGRAM_MAX_BYTES, ProgramsSchema } from '../cluster/programs';
import { GateSchema, UpgradeRoundSchema } from '../cluster/upgrade';

const wish = {
  etcd: EtcdFilesSchema.default([]).describe(
    'Absolute paths of etcd binaries to consider in addition to the configured one. The paths must be the same on all replicas.',
  ),
  downgrade: z.boolean().default(false).describe('Downgrade to an older version instead of upgrading.'),
  snapshot: z.boolean().default(true).describe('Create and verify a cluster backup before restarting any replica.'),
};
export const UpgradePlanInputSchema = z.object(wish);
export type UpgradeWish = z.output<typeof UpgradePlanInputSchema>;

export const UpgradePlanSchema = z.object({
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      isLeader: z.boolean(),
      /** Null: it does not answer, or is of a version that cannot tell. */
      programs: ProgramsSchema.omit({ memberId: true, name: true }).nullable(),
    }),
  ),
  /** In this order; none: everybody runs what is there. */
  rounds: z.array(UpgradeRoundSchema),
  /** What is missing for the way to lead further: one sentence each. */
  missing: z.array(z.string()),
  gates: z.array(GateSchema),
  /** What to know before it begins: one sentence each. */
  notes: z.array(z.string()),
  /** What `start` wants to hear: the last version of each program. Null: it would be refused. */
  confirm: z.string().nullable(),
});
export type UpgradePlan = z.infer<typeof UpgradePlanSchema>;

export const StartUpgradeInputSchema = z.object({
  ...wish,
  confirm: z.string().max(200).describe('The `confirm` value from the upgrade plan, which names the target versions.'),
});
export type StartUpgradeInput = z.output<typeof StartUpgradeInputSchema>;

export const UpgradeStatusSchema = z.object({
  id: z.string(),
  /** `paused`: by somebody; `stopped`: by itself, because something did not come up or is red for good. Both wait for `resume`. */
  state: z.enum(['running', 'paused', 'stopped', 'done']),
  rounds: z.array(UpgradeRoundSchema.extend({ state: z.enum(['done', 'now', 'next']) })),
  /** What it does or waits for; null when it is over. */
  now: z.string().nullable(),
  startedAt: z.string(),
  startedBy: z.string(),
  endedAt: z.string().nullable(),
  /** Of the time before; null: none yet, or it was told to go without. */
  snapshot: z.string().nullable(),
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      isReachable: z.boolean(),
      isLeader: z.boolean(),
      quorate: z.string().nullable(),
      etcd: z.string().nullable(),
      /** It runs what this round asks for. */
      isThere: z.boolean(),
    }),
  ),
});
export type UpgradeStatus = z.infer<typeof UpgradeStatusSchema>;

/** Base64 takes four letters for three bytes. */
const ARCHIVE_MAX_CHARS = Math.ceil(PROGRAM_MAX_BYTES / 3) * 4;
/** With what stands around it. */
export const GIVE_PROGRAM_MAX_BYTES = ARCHIVE_MAX_CHARS + 1_024;

export const GiveProgramInputSchema = z.object({
  archive: z
    .string()
    .min(1)
    .max(ARCHIVE_MAX_CHARS)
    .describe(
      'The Base64-encoded contents of `quorate_VERSION_linux_ARCHITECTURE.tar.gz`, `quorate-VERSION.tar.gz` or `quorate_VERSION_all.deb`.',
    )
    .meta({ secret: true }),
  sha256: z
    .string()
    .regex(/^[0-9a-f]{64}$/)
    .optional()
    .describe('Expected SHA-256 checksum of the package. The upload is rejected if the checksum differs.'),
});

export const GiveProgramOutputSchema = z.object({
  program: GivenProgramSchema.pick({ version: true, sha256: true, sizeBytes: true }),
});
export type GiveProgramOutput = z.infer<typeof GiveProgramOutputSchema>;

/** Null: there never was one. */
export const UpgradeOutputSchema = z.object({ upgrade: UpgradeStatusSchema.nullable() });
export type UpgradeOutput = z.infer<typeof UpgradeOutputSchema>;
