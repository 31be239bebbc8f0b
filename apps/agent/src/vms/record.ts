/**
 * Stores a node's VM records on disk: a directory with a `record.json` for each VM, and the fencing tokens of deleted
 * VMs in `deleted-fences.json`.
 */
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ChangeResultSchema } from '@quorate/core/vms/change-result';
import { MigrationMarkSchema } from '@quorate/core/vms/migration-calls';
import { NetworkBackendSchema } from '@quorate/core/vms/network-backend';
import { SignedVmSchema } from '@quorate/core/vms/signed-vm';
import { PROCESS_STATES, VmIdSchema, VmIsoSchema, VmSpecSchema } from '@quorate/core/vms/vm';
import { FencedSchema } from '@quorate/core/vms/vm-calls';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Logger } from '@quorate/kit/logger';
import { createMutex } from '@quorate/kit/mutex';
import { NETWORK_ACCESS_LEVELS } from '@quorate/qemu/launcher';
import { removeRunDirectory } from '@quorate/qemu/remove-run-directory';
import * as z from 'zod';

const RECORD_FILE = 'record.json';
const FenceSchema = FencedSchema.shape.fence;
const MAX_DELETED_FENCES = 500;

// @stored node/vms/record.json
export const RecordSchema = z.object({
  v: z.literal(1),
  spec: VmSpecSchema,
  /** The cluster's signed copy of the VM's record. The agent only stores and returns it. */
  signed: SignedVmSchema.optional(),
  /** The highest fencing token of any job attempt or desired state that has changed the VM. */
  fence: FenceSchema,
  /** The result of the last attempt to apply a desired state. It prevents a change from being applied twice. */
  change: ChangeResultSchema.optional(),
  /** The `requestId` of the last snapshot revert that has completed. */
  lastRevertId: z.string().optional(),
  /**
   * The current run. It is written before a process starts, and cleared when the process is known to have exited.
   * `boot` is the host's boot ID at the start. `spec` describes the process. `bootIso` is in the first CD drive instead
   * of the spec's image, and comes first in the boot order.
   */
  run: z
    .object({
      name: z.string(),
      boot: z.string(),
      spec: VmSpecSchema,
      accel: z.enum(['kvm', 'tcg']),
      bootIso: VmIsoSchema.optional(),
      networkBackend: NetworkBackendSchema,
      networkAccess: z.enum(NETWORK_ACCESS_LEVELS),
      /** The NIC that had the default route when the guest got that NIC. Null if the guest has no such NIC. */
      defaultRouteMac: z.string().nullable().default(null),
      /** The pools that reject a fenced node's writes. An agent that starts during an outage cannot ask them. */
      fencingPools: z.array(z.string()).optional(),
      /** True while a snapshot saves the memory. The VM keeps its state, although QEMU pauses the guest at the end. */
      isSavingMemory: z.boolean().optional(),
    })
    .nullable(),
  /**
   * The last observed state. While a process exists, QEMU is queried for the state, and the record only tells when the
   * state began and whether it was reported.
   */
  state: z.enum(PROCESS_STATES),
  since: z.string(),
  detail: z.string().nullable(),
  isHostFault: z.boolean().optional(),
  /** True if the state still has to be reported to a replica. */
  needsReport: z.boolean(),
  /**
   * Set from the request to stop the guest for a cluster shutdown until the VM's next start. `requestedAtMs` is in Unix
   * milliseconds. `isComplete` means that the process has exited in response. Until then, a stop also clears the field.
   */
  shutdown: z.object({ requestedAtMs: z.number(), isComplete: z.boolean() }).optional(),
  /** The ID of an instant restore whose copied data the kernel may have discarded. That restore never completes. */
  failedRestoreId: z.string().optional(),
  /**
   * The migration mark. While the VM is migrating from or to this node, only the cluster can decide whether it may run
   * here. `isRunning` says whether the VM should run on the node where it ends up.
   */
  migration: MigrationMarkSchema.extend({
    isRunning: z.boolean(),
    isPaused: z.boolean(),
    /** Since when the guest was running before a live migration, so that its uptime continues afterward. */
    runningSince: z.string().optional(),
    /**
     * For a migration within this node, the machine type and memory size of the process whose memory is
     * saved. Removed when the memory has been loaded.
     */
    savedProcess: z.object({ machineType: z.string(), memoryBytes: z.number() }).optional(),
  }).nullable(),
});
export type LocalVmRecord = z.infer<typeof RecordSchema>;

/** The IDs and fencing tokens of the most recently deleted VMs. */
// @stored node/vms/deleted-fences.json
export const DeletedFencesSchema = z.object({ v: z.literal(1), fences: z.array(z.tuple([z.string(), FenceSchema])) });

export type RecordStore = Awaited<ReturnType<typeof openRecordStore>>;

/**
 * Reads all VM records under `root`, and returns them with the functions that write and delete records. An unreadable
 * record is logged, skipped and left on disk.
 */
export const openRecordStore = async (root: string, logger: Logger) => {
  await mkdir(root, { recursive: true, mode: 0o700 });
  const vmDir = (id: string): string => join(root, id);
  const read = async <S extends z.ZodType>(file: string, schema: S): Promise<z.output<S> | null> => {
    try {
      const text = await readFileIfExists(file);
      return text === null ? null : schema.parse(JSON.parse(text));
    } catch (err) {
      logger.error({ file, err }, 'failed to read a VM state file');
      return null;
    }
  };
  const ids = (await readdir(root)).filter((name) => VmIdSchema.safeParse(name).success);
  const found = await Promise.all(ids.map((id) => read(join(vmDir(id), RECORD_FILE), RecordSchema)));
  const deletedFencesFile = join(root, 'deleted-fences.json');
  let deletedFences = (await read(deletedFencesFile, DeletedFencesSchema))?.fences ?? [];
  const withLock = createMutex();

  return {
    found: found.filter((record) => record !== null),
    vmDir,
    /** Returns the highest fencing token of a VM that was deleted from this node, or "0" if none is known. */
    lastFence: (id: string): string => deletedFences.findLast(([deletedId]) => deletedId === id)?.[1] ?? '0',
    write: async (record: LocalVmRecord): Promise<void> => {
      await mkdir(vmDir(record.spec.id), { recursive: true, mode: 0o700 });
      await writeFileAtomic(join(vmDir(record.spec.id), RECORD_FILE), JSON.stringify(record));
    },
    /** Deletes a VM's directory. The fencing token is kept, so that a delayed call cannot recreate the VM. */
    undefine: async (id: string, fence: string): Promise<void> => {
      deletedFences = [
        ...deletedFences.filter(([deletedId]) => deletedId !== id),
        [id, fence] as [string, string],
      ].slice(-MAX_DELETED_FENCES);
      // A failed write must not block the deletion, because deleting VMs is how space is freed on a full disk.
      await withLock(
        () => writeFileAtomic(deletedFencesFile, JSON.stringify({ v: 1, fences: deletedFences })),
        new AbortController().signal,
      ).catch((err: unknown) =>
        logger.warn({ id, err }, 'failed to save the fencing token of a deleted VM; keeping it in memory'),
      );
      await removeFile(join(vmDir(id), RECORD_FILE));
      await removeRunDirectory(vmDir(id));
    },
  };
};
