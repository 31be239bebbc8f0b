/** Storage pools: where the disks of machines lie. How full one is, and what lies in it, is asked of its nodes at that moment. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { ComputeNameSchema } from '../compute/vm';
import { JobIdSchema } from './jobs';

/** Is on every node without being made, below that node's data. */
export const LOCAL_POOL = 'local';

export const PoolSchema = z.object({
  name: z.string(),
  type: z.literal('dir'),
  /** Null: `local`, which cannot be changed or deleted. */
  path: z.string().nullable(),
  /** All its nodes were seen to have the same directory. */
  isShared: z.boolean(),
  /** Whether QEMU on one node was refused a disk that another had open. Null: it is not shared, or has one node. */
  supportsLocks: z.boolean().nullable(),
  /** `unknown`: the node does not answer. `problem`: why it is not `ready`. */
  nodes: z.array(
    z.object({
      node: z.string(),
      state: z.enum(['ready', 'unusable', 'unknown']),
      problem: z.string().nullable(),
      freeBytes: z.number().nullable(),
      totalBytes: z.number().nullable(),
      volumes: z.number().nullable(),
    }),
  ),
  /** Those that have a volume in it. */
  vms: z.array(z.string()),
  /** How many volumes it found that were new, and how many it missed. */
  lastScan: z.object({ at: z.string(), appeared: z.number(), missing: z.number() }).nullable(),
  createdAt: z.string().nullable(),
  createdBy: z.string().nullable(),
});
export type Pool = z.infer<typeof PoolSchema>;

export const PoolVolumeSchema = z.object({
  name: z.string(),
  /** Null: the pool is shared. */
  node: z.string().nullable(),
  /** `appeared`: Quorate did not put it there, and it is new with the last scan or since. `missing`: a machine needs it, or a scan had seen it. */
  state: z.enum(['present', 'appeared', 'missing']),
  /** Null: nobody's that the cluster knows. */
  owner: z.object({ kind: z.enum(['vm', 'image', 'backup']), name: z.string() }).nullable(),
  format: z.enum(['qcow2', 'raw']).nullable(),
  /** What it takes of the pool, and what a guest sees. */
  sizeBytes: z.number().nullable(),
  virtualBytes: z.number().nullable(),
  /** The file that it reads from. */
  base: z.string().nullable(),
});
export type PoolVolume = z.infer<typeof PoolVolumeSchema>;

export const ListPoolsOutputSchema = z.object({ pools: z.array(PoolSchema) });
export type ListPoolsOutput = z.infer<typeof ListPoolsOutputSchema>;
export const NamedPoolSchema = z.object({ name: ComputeNameSchema });
/** `isComplete` false: a node did not answer, or has more volumes than it tells. */
export const GetPoolOutputSchema = z.object({
  pool: PoolSchema,
  volumes: z.array(PoolVolumeSchema),
  isComplete: z.boolean(),
});
export type GetPoolOutput = z.infer<typeof GetPoolOutputSchema>;

const Nodes = z
  .array(MemberNameSchema)
  .min(1)
  .max(32)
  .refine((nodes) => new Set(nodes).size === nodes.length, 'must not contain duplicate nodes');

export const CreatePoolInputSchema = NamedPoolSchema.extend({
  path: z
    .string()
    .max(512)
    .regex(
      /^(\/(?!\.\.?(\/|$))[\w.+@ =:-]+)+$/,
      'must be an absolute directory path without a trailing slash, containing only letters, digits, spaces and . _ + @ = : -',
    )
    .describe('Path of a directory that exists on each of the nodes.'),
  nodes: Nodes,
  shared: z
    .boolean()
    .default(false)
    .describe(
      'Whether all nodes mount the same shared directory at this path. Quorate verifies this setting by writing a test file.',
    ),
});
export type CreatePoolInput = z.output<typeof CreatePoolInputSchema>;
export const EditPoolInputSchema = NamedPoolSchema.extend({
  nodes: Nodes.describe(
    'The complete new list of nodes for the pool. Quorate tests the directory on these nodes again.',
  ),
});
export type EditPoolInput = z.output<typeof EditPoolInputSchema>;
export const DeletePoolInputSchema = NamedPoolSchema.extend({
  confirm: z
    .string()
    .max(64)
    .optional()
    .describe('The pool name, as confirmation. The directory and its contents are not deleted.'),
});
export type DeletePoolInput = z.output<typeof DeletePoolInputSchema>;

/** 202: its job will run. */
export const PoolTaskSchema = z.object({ name: z.string(), jobId: JobIdSchema });
export type PoolTask = z.infer<typeof PoolTaskSchema>;
/** The result of that job. `first`: some names of each sort. `unanswered`: nodes whose directory was left out. */
export const PoolScanResultSchema = z.object({
  pool: z.string(),
  volumes: z.number(),
  appeared: z.number(),
  missing: z.number(),
  first: z.object({ appeared: z.array(z.string()), missing: z.array(z.string()) }),
  freeBytes: z.number(),
  unanswered: z.array(z.string()),
  tookMs: z.number(),
});
export type PoolScanResult = z.infer<typeof PoolScanResultSchema>;
