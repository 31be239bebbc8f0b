/**
 * Lists how the data of earlier releases differs from today's, so that other code knows only the current format. The
 * daemon's `platform/store/migrations.ts` applies the lists. See "Old data" in its STORED.md.
 */
import { RETIRED_BUDGETS } from '../projects/budgets';
import { SHARED_USER } from '../storage/keys';

type Fields = Readonly<Record<string, unknown>>;

/** A change of one kind of record. The previous release must be able to read the converted record. */
export type Migration = {
  /** The release that has added the migration. Stored records are rewritten once every replica runs it. */
  readonly since: string;
  readonly kind: string;
  /** The dotted paths of fields that nothing reads anymore. Their names must never be used again. */
  readonly removedFields?: readonly string[];
  /** Gets an object that was not validated yet. Returns the same object if it already has the current format. */
  readonly convert?: (record: Fields) => Fields;
  /** True if nothing reads the kind anymore, so that its records are deleted. */
  readonly isRetired?: true;
};

/** The hold after a restore has replaced these marks of 0.5.0. */
export const RETIRED_VM_FIELDS: readonly string[] = [
  'confirmedOn',
  'formerNodes',
  'generation',
  'isForeign',
  'laterMove',
  'lost.order',
  'placedAtMs',
  'placedIn',
  'provisional',
  'validUpToFence',
];

/** 0.5.0 gave up on an HA VM after any failed starts. Now only crashes count, so failover resumes for such a VM. */
const resumeFailover = (vm: Fields): Fields => {
  if (vm.givenUpReason !== 'RestartLimitReached' || vm.crashesMs !== undefined || vm.desired !== 'stopped') return vm;
  const isUnchangedSince = isFields(vm.task) && vm.task.kind === 'vm.start';
  if (!isUnchangedSince || !isFields(vm.spec) || vm.spec.ha !== true) return vm;
  return { ...withoutField(vm, 'givenUpReason'), desired: 'running', restartsMs: [] };
};

/** In 0.5.0, all hosts and recovery kits had the same Ceph user. */
const addStorageUser = (kit: Fields): Fields =>
  kit.storageFsid === undefined || kit.storageUser !== undefined ? kit : { ...kit, storageUser: SHARED_USER };

/** The migrations, oldest first. */
export const MIGRATIONS: readonly Migration[] = [
  { since: '0.7.0', kind: 'compute/vms', removedFields: RETIRED_VM_FIELDS, convert: resumeFailover },
  { since: '0.7.0', kind: 'compute/projects', removedFields: RETIRED_BUDGETS.map((name) => `spec.budgets.${name}`) },
  { since: '0.7.0', kind: 'recovery-kit', convert: addStorageUser },
  // Files no longer belong to projects, so only a cluster role gives access to one.
  { since: '0.7.0', kind: 'files/names', removedFields: ['project', 'needsContent'] },
  { since: '0.7.0', kind: 'files/deleted', removedFields: ['project'] },
  // Long operations now have one kind of record.
  { since: '0.7.0', kind: 'hosts/storage', removedFields: ['job'] },
  { since: '0.7.0', kind: 'ca-rotation', isRetired: true },
  { since: '0.7.0', kind: 'cluster-key-rotation', isRetired: true },
  { since: '0.7.0', kind: 'compute/shutdown', isRetired: true },
  { since: '0.7.0', kind: 'hosts/lock', isRetired: true },
  { since: '0.7.0', kind: 'hosts/operation', isRetired: true },
  { since: '0.7.0', kind: 'hosts/replacements', isRetired: true },
  { since: '0.7.0', kind: 'upgrade', isRetired: true },
  { since: '0.7.0', kind: 'upgrade-package', isRetired: true },
  // An incident is no longer one health check.
  { since: '0.7.0', kind: 'alerts/incidents', isRetired: true },
  // The hold after a restore has replaced these.
  { since: '0.7.0', kind: 'compute/placement-key', isRetired: true },
  { since: '0.7.0', kind: 'restore-review/filters', isRetired: true },
];

export const RETIRED_KINDS: readonly string[] = MIGRATIONS.flatMap(({ kind, isRetired }) => (isRetired ? [kind] : []));

/** The files of 0.5.0 that nothing reads, and that are deleted. */
export const RETIRED_FILES = {
  /** In a replica's data directory: uploaded packages, a chosen or copied etcd, and a finished undo of a recovery. */
  replica: ['package', 'install-order.json', 'etcd-choice.json', 'etcd-saved', 'awaited-undos.json'],
  /** The start of the names in a pool's directory: marks next to the volumes of a VM that moved to another project. */
  poolPrefix: '.quorate-moved-',
} as const;

/** Converts the parsed JSON of a record. Returns the same value if the migrations change nothing. */
export const applyMigrations = (record: unknown, migrations: readonly Migration[]): unknown => {
  if (!isFields(record)) return record;
  let current = record;
  for (const { removedFields = [], convert } of migrations) {
    current = removedFields.reduce(withoutField, current);
    current = convert?.(current) ?? current;
  }
  return current;
};

/** Returns the same object if it has no field at the dotted path. */
const withoutField = (record: Fields, path: string): Fields => {
  const dot = path.indexOf('.');
  if (dot === -1) {
    if (!Object.hasOwn(record, path)) return record;
    const { [path]: _removed, ...rest } = record;
    return rest;
  }
  const name = path.slice(0, dot);
  const child = record[name];
  const changed = isFields(child) ? withoutField(child, path.slice(dot + 1)) : child;
  return changed === child ? record : { ...record, [name]: changed };
};

const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
