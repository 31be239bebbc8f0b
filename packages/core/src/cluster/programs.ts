/**
 * The schemas with which replicas report the Quorate and etcd versions that they run and have installed. Rolling
 * upgrades are planned from these reports. In these schemas, a "program" is Quorate or etcd.
 */
import { z } from 'zod';
import { MemberIdSchema } from './member';

const VersionSchema = z.string().max(64);

/** A new version that failed to start, after which the replica rolled back to its previous version. */
export const FailedProgramSchema = z.object({ attempt: z.string(), version: VersionSchema, reason: z.string() });

/**
 * How a replica switches to a new Quorate version. `exec`: the process re-executes itself. `supervisor`: the process
 * exits and systemd restarts it. `manual`: an administrator must restart it on the host.
 */
const RESTART_METHODS = ['exec', 'supervisor', 'manual'] as const;

/** The upgrade-related part of the status that every replica reports continuously. */
export const ProgramStatusSchema = z.object({
  /** Whether the replica has finished starting and accepts credentials. */
  isServing: z.boolean(),
  /** Whether the replica is also a node, whose agent has not connected and renewed its HA leases since it started. */
  awaitsAgent: z.boolean(),
  /** Whether the installed Quorate release differs from the running release. */
  isQuorateNew: z.boolean(),
  /** How the replica switches to the installed release. */
  restarts: z.enum(RESTART_METHODS),
  failed: FailedProgramSchema.nullable(),
});
export type ProgramStatus = z.infer<typeof ProgramStatusSchema>;

/** The absolute paths of etcd executables. */
export const EtcdFilesSchema = z
  .array(
    z
      .string()
      .min(2)
      .max(1_024)
      .regex(/^\/[^\0]*$/, 'the path of an executable must be absolute'),
  )
  .max(16);

/**
 * The body of `POST /v1/replica/programs`, which inspects the given executables and those that the replica already
 * knows.
 */
export const ProgramsRequestSchema = z.object({ etcdFiles: EtcdFilesSchema });
export type ProgramsRequest = z.infer<typeof ProgramsRequestSchema>;

/**
 * An etcd executable on a host. `from` is `configured` if the host's configuration names it, `requested` if the request
 * does, and `saved` if it is a saved copy of an executable that was replaced.
 */
export const FoundEtcdSchema = z.object({
  file: z.string(),
  from: z.enum(['configured', 'requested', 'saved']),
  /** Null if the executable cannot be used. `problem` then contains the reason. */
  version: VersionSchema.nullable(),
  problem: z.string().nullable(),
});
export type FoundEtcd = z.infer<typeof FoundEtcdSchema>;

/** The response of `POST /v1/replica/programs`: the running and installed versions on one replica. */
export const ProgramsSchema = z.object({
  memberId: MemberIdSchema,
  name: z.string(),
  quorate: z.object({
    running: VersionSchema,
    /** The installed version, or null if it cannot be determined. */
    onDisk: VersionSchema.nullable(),
    isNew: z.boolean(),
    restarts: z.enum(RESTART_METHODS),
  }),
  etcd: z.object({
    /** Null while etcd does not respond. */
    running: VersionSchema.nullable(),
    /** The path of the running executable. */
    file: z.string(),
    found: z.array(FoundEtcdSchema),
  }),
});
export type Programs = z.infer<typeof ProgramsSchema>;

/**
 * The size limit for an uploaded Quorate package. The release archive with Node.js is about 65 MB. The installed version
 * checks the limit, so it must also allow later, larger releases.
 */
export const PACKAGE_MAX_BYTES = 128 * 1024 * 1024;

/** The record of an uploaded Quorate package. Every replica keeps the archive until it runs that release. */
// @stored etcd/upgrade-package
export const UploadedPackageSchema = z.object({
  v: z.literal(1),
  version: VersionSchema,
  /** The SHA-256 hash of the archive, in hex. */
  sha256: z.string(),
  sizeBytes: z.number().int().positive(),
  addedAtMs: z.number().int(),
  addedBy: z.string(),
});
export type UploadedPackage = z.infer<typeof UploadedPackageSchema>;
