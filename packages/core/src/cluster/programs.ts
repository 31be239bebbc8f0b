/** What a replica runs, and what lies on its host: how replicas tell each other. */
import { z } from 'zod';
import { MemberIdSchema } from './member';

const VersionSchema = z.string().max(64);

/** A program that did not come up; the replica runs again what it ran before. */
export const FailedProgramSchema = z.object({ attempt: z.string(), version: VersionSchema, why: z.string() });

/** `itself`: the process becomes the new program; `supervisor`: it ends, and systemd starts it; `person`: somebody has to restart it there. */
const RESTARTS = ['itself', 'supervisor', 'person'] as const;

/** Part of what every replica says of itself all the time. */
export const ProgramsNowSchema = z.object({
  /** Everything of its start is done. */
  isServing: z.boolean(),
  /** Another Quorate than the one that runs lies on its disk. */
  isQuorateNew: z.boolean(),
  /** How it goes over to that one. */
  restarts: z.enum(RESTARTS),
  failed: FailedProgramSchema.nullable(),
});
export type ProgramsNow = z.infer<typeof ProgramsNowSchema>;

export const EtcdFilesSchema = z
  .array(
    z
      .string()
      .min(2)
      .max(1_024)
      .regex(/^\/[^\0]*$/, 'the path of an executable must be absolute'),
  )
  .max(16);

/** `POST /v1/replica/programs`: looks at the executables that are named, and at those that the replica knows. */
export const ProgramsRequestSchema = z.object({ etcdFiles: EtcdFilesSchema });
export type ProgramsRequest = z.infer<typeof ProgramsRequestSchema>;

/**
 * `configured`: what the configuration of that host names; `named`: by whoever asks; `kept`: a copy of one that ran, made before it was replaced.
 */
export const FoundEtcdSchema = z.object({
  file: z.string(),
  from: z.enum(['configured', 'named', 'kept']),
  /** Null: it cannot be used, and `problem` says why. */
  version: VersionSchema.nullable(),
  problem: z.string().nullable(),
});
export type FoundEtcd = z.infer<typeof FoundEtcdSchema>;

export const ProgramsSchema = z.object({
  memberId: MemberIdSchema,
  name: z.string(),
  quorate: z.object({
    running: VersionSchema,
    /** Null: what lies there does not say. */
    onDisk: VersionSchema.nullable(),
    isNew: z.boolean(),
    restarts: z.enum(RESTARTS),
  }),
  etcd: z.object({
    /** Null while it does not answer. */
    running: VersionSchema.nullable(),
    /** The executable that was started. */
    file: z.string(),
    found: z.array(FoundEtcdSchema),
  }),
});
export type Programs = z.infer<typeof ProgramsSchema>;

/** A release archive has about 5 MiB, or about 50 MiB if it bundles Node.js. */
export const PROGRAM_MAX_BYTES = 64 * 1024 * 1024;

/** Another Quorate that the cluster was given: the archive that every replica keeps until it runs. */
export const GivenProgramSchema = z.object({
  v: z.literal(1),
  version: VersionSchema,
  /** Of the archive, hex. */
  sha256: z.string(),
  sizeBytes: z.number().int().positive(),
  addedAtMs: z.number().int(),
  addedBy: z.string(),
});
export type GivenProgram = z.infer<typeof GivenProgramSchema>;
