/**
 * Declares each type of storage pool. Code outside a driver reads a capability here instead of comparing the type. See
 * "Add a storage driver" in CHECKLISTS.md.
 */
import * as z from 'zod';
import type { PoolLocation } from '../vms/vm';
import { RbdPathSchema } from './rbd';

/** The name of the built-in pool that every node has in its data directory. */
export const LOCAL_POOL = 'local';

export type PoolType = PoolLocation['type'];

/** What the storage of a pool can do. */
export type PoolCapabilities = {
  /** Every node of the pool sees the same volumes. Otherwise, the user declares that, and the replicas verify it. */
  readonly isAlwaysShared: boolean;
  /**
   * The pool is a mounted file system that keeps a file byte for byte. It can therefore hold a backup repository or an
   * image with a checksum, and a volume can be sent to another such pool without a conversion.
   */
  readonly storesFiles: boolean;
  /** The storage links a disk to its base image, and QEMU cannot tell the data of the two apart. */
  readonly hasNativeClones: boolean;
  /**
   * What keeps an earlier process of a VM from writing to its disks. `file-locks` are QEMU's own locks, which the
   * replicas test for each shared pool. With `blocklist`, the driver records a process as a client before the guest
   * runs, and the storage rejects the clients of earlier processes.
   */
  readonly fencing: 'file-locks' | 'blocklist';
};

type PoolTypeDefinition = {
  /** The type's name in the dashboard. */
  readonly label: string;
  /** What messages call the pool's `path`, and the system that serves it. */
  readonly nouns: { readonly path: string; readonly storage: string };
  readonly pathSchema: z.ZodType<string>;
  /** The field of a request that holds the settings of this type, or null if the type has none. */
  readonly settingsField: SettingsField | null;
  readonly capabilities: PoolCapabilities;
};
type SettingsField = 'ceph';

const DirectoryPathSchema = z
  .string()
  .regex(
    /^(\/(?!\.\.?(\/|$))[\w.+@ =:-]+)+$/,
    'must be an absolute directory path without a trailing slash, containing only letters, digits, spaces and . _ + @ = : -',
  );

export const POOL_TYPES: Readonly<Record<PoolType, PoolTypeDefinition>> = {
  dir: {
    label: 'Directory',
    nouns: { path: 'directory', storage: 'file system' },
    pathSchema: DirectoryPathSchema,
    settingsField: null,
    capabilities: {
      isAlwaysShared: false,
      storesFiles: true,
      hasNativeClones: false,
      fencing: 'file-locks',
    },
  },
  rbd: {
    label: 'Ceph RBD',
    nouns: { path: 'Ceph pool', storage: 'Ceph cluster' },
    pathSchema: RbdPathSchema,
    settingsField: 'ceph',
    capabilities: {
      isAlwaysShared: true,
      storesFiles: false,
      hasNativeClones: true,
      fencing: 'blocklist',
    },
  },
};

export const getPoolCapabilities = ({ type }: { readonly type: PoolType }): PoolCapabilities =>
  POOL_TYPES[type].capabilities;

/** Returns the problem if a new pool lacks the settings of its type or has those of another type, or else null. */
export const findSettingsProblem = (
  pool: { readonly type: PoolType } & { readonly [Field in SettingsField]?: unknown },
): { readonly field: SettingsField; readonly message: string } | null => {
  for (const [type, { settingsField: field }] of Object.entries(POOL_TYPES))
    if (field !== null && (type === pool.type) !== (pool[field] !== undefined))
      return { field, message: `must be set for the type ${type}, and only for that type` };
  return null;
};

/** Returns the label of another type whose settings a change of a pool contains, or undefined. */
export const findForeignSettings = (
  type: PoolType,
  change: { readonly [Field in SettingsField]?: unknown },
): string | undefined =>
  Object.values(POOL_TYPES).find(
    ({ settingsField: field }) =>
      field !== null && field !== POOL_TYPES[type].settingsField && change[field] !== undefined,
  )?.label;
