/**
 * API schemas for rolling upgrades (`/v1/upgrade`), which switch one replica at a time to the Quorate and etcd versions
 * that are installed on the hosts.
 */
import { z } from 'zod';
import { MemberIdSchema } from '../cluster/member';
import { EtcdFilesSchema, PACKAGE_MAX_BYTES, ProgramsSchema, UploadedPackageSchema } from '../cluster/programs';
import { GateSchema, UpgradeRoundSchema } from '../cluster/upgrade';

const upgradeOptionFields = {
  etcd: EtcdFilesSchema.default([]).describe(
    'Absolute paths of etcd binaries to consider in addition to the configured one. The paths must be the same on all replicas.',
  ),
  downgrade: z.boolean().default(false).describe('Downgrade to an older version instead of upgrading.'),
  snapshot: z.boolean().default(true).describe('Create and verify a cluster backup before restarting any replica.'),
};
export const UpgradePlanInputSchema = z.object(upgradeOptionFields);
export type UpgradeOptions = z.output<typeof UpgradePlanInputSchema>;

export const UpgradePlanSchema = z.object({
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      isLeader: z.boolean(),
      /** The running and installed versions. Null if the replica does not respond. */
      programs: ProgramsSchema.omit({ memberId: true, name: true }).nullable(),
    }),
  ),
  /** The upgrade rounds in order. Empty if all replicas already run the installed versions. */
  rounds: z.array(UpgradeRoundSchema),
  /** What must be installed before the upgrade can go further, one sentence each. */
  missing: z.array(z.string()),
  gates: z.array(GateSchema),
  /** Information that the user should read before starting, one sentence each. */
  notes: z.array(z.string()),
  /**
   * The confirmation text that `start` requires, which names the final version of each binary. Null if the upgrade
   * cannot start.
   */
  confirm: z.string().nullable(),
});
export type UpgradePlan = z.infer<typeof UpgradePlanSchema>;

export const StartUpgradeInputSchema = z.object({
  ...upgradeOptionFields,
  confirm: z.string().max(200).describe('The `confirm` value from the upgrade plan, which names the target versions.'),
});
export type StartUpgradeInput = z.output<typeof StartUpgradeInputSchema>;

export const UpgradeStatusSchema = z.object({
  id: z.string(),
  /**
   * `paused` means that a user paused the upgrade. `stopped` means that it stopped automatically, because a replica did
   * not start or a check keeps failing. Both states wait for `resume`.
   */
  state: z.enum(['running', 'paused', 'stopped', 'done']),
  rounds: z.array(UpgradeRoundSchema.extend({ state: z.enum(['done', 'now', 'next']) })),
  /** A description of what the upgrade is doing or waiting for, or null if it has finished. */
  now: z.string().nullable(),
  startedAt: z.string(),
  startedBy: z.string(),
  endedAt: z.string().nullable(),
  /** The name of the backup from before the upgrade. Null if it does not exist yet or was disabled. */
  snapshot: z.string().nullable(),
  replicas: z.array(
    z.object({
      memberId: MemberIdSchema,
      name: z.string(),
      isReachable: z.boolean(),
      isLeader: z.boolean(),
      quorate: z.string().nullable(),
      etcd: z.string().nullable(),
      /** True if the replica runs the target versions of the current round. */
      isStepComplete: z.boolean(),
    }),
  ),
});
export type UpgradeStatus = z.infer<typeof UpgradeStatusSchema>;

/** Base64 encodes three bytes as four characters. */
const ARCHIVE_MAX_CHARS = Math.ceil(PACKAGE_MAX_BYTES / 3) * 4;
/** The maximum request body size of a package upload, including the JSON around the archive. */
export const UPLOAD_PACKAGE_MAX_BYTES = ARCHIVE_MAX_CHARS + 1_024;

export const UploadPackageInputSchema = z.object({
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

export const UploadPackageOutputSchema = z.object({
  package: UploadedPackageSchema.pick({ version: true, sha256: true, sizeBytes: true }),
});
export type UploadPackageOutput = z.infer<typeof UploadPackageOutputSchema>;

/** The latest upgrade, or null if there has been none. */
export const UpgradeOutputSchema = z.object({ upgrade: UpgradeStatusSchema.nullable() });
export type UpgradeOutput = z.infer<typeof UpgradeOutputSchema>;
