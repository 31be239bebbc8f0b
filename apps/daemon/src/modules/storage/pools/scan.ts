/**
 * Lists the volumes in a pool, finds their owners, and detects new and missing volumes. Listing changes nothing. The
 * scan job also stores what it saw, for comparison by the next scan.
 */
import { TINY_IMAGE } from '@quorate/core/api/images';
import type { PoolScanResult, PoolVolume } from '@quorate/core/api/pools';
import { baseImageName } from '@quorate/core/storage/image-calls';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import { getKeptVolumes } from '@quorate/core/vm-backups/instant-restore';
import { getOwnedVolumes } from '@quorate/core/vms/vm';
import { getAllDisks, getInsertedIsos } from '@quorate/core/vms/vm-disks';
import { withTimeout } from '@quorate/kit/abort';
import type { Stored } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { type ScanRecord, toScanId } from '../../resources/definitions/pool';
import { getOperationVolumes } from '../../resources/definitions/vm-operation';
import {
  type Directory,
  findPool,
  formatNames,
  getDirectories,
  type KnownPool,
  type PoolsDeps,
  queryDirectory,
} from './deps';
import { listVolumesOnNode, type NodeListing } from './list-volumes';
import { toReadyImage } from './ready-image';

type Owner = NonNullable<PoolVolume['owner']>;
/** A volume that the records refer to. `node` is null if it may be on any node. `isNeeded` means that it must exist. */
type KnownVolume = {
  readonly name: string;
  readonly node: string | null;
  readonly owner: Owner;
  readonly isNeeded: boolean;
};
/** The listing of one directory. `error` is set if no node could list it, and `last` is its previous scan. */
type DirectoryListing = {
  readonly node: string | null;
  readonly volumes: readonly PoolVolume[];
  readonly isComplete: boolean;
  readonly error: unknown;
  readonly last: Stored<ScanRecord> | null;
};
type ListingRequest = { readonly pool: KnownPool; readonly timeoutMs: number; readonly withSnapshots?: boolean };

const SCAN_TIMEOUT_MS = 60_000;
/** The maximum number of names of each kind in the job's result. */
const MAX_REPORTED_NAMES = 50;
/** The maximum number of names of each kind in a scan record, which must fit into one etcd request. */
const MAX_STORED_NAMES = 4_000;
/** Before this attempt, the job fails if a node does not respond. From this attempt on, it scans the nodes that do. */
const PARTIAL_SCAN_FROM_ATTEMPT = 3;

const readKnownVolumes = async (
  deps: PoolsDeps,
  pool: string,
  signal: AbortSignal,
): Promise<readonly KnownVolume[]> => {
  const [{ vms }, operations, images] = await Promise.all([
    deps.vms.inventory(signal),
    deps.vms.operations.all(signal),
    deps.store.images.read(signal).then((cache) => cache.all()),
  ]);
  const bases = new Map(
    images.flatMap(({ value }) => toReadyImage(value) ?? []).map((image) => [image.name, baseImageName(image)]),
  );
  const baseImageEntry = (image: string, name: string, node: string | null): KnownVolume => ({
    name,
    node,
    owner: { kind: 'image', name: image },
    isNeeded: node !== null,
  });
  return [
    ...[...bases].map(([image, name]) => baseImageEntry(image, name, null)),
    ...operations.flatMap((operation) =>
      deps.vms.cache.find('id', operation.value.vmId).flatMap((vm) => {
        const owner = { kind: 'vm', name: vm.name } as const;
        return getOperationVolumes(operation).map(({ name }) => ({ name, node: null, owner, isNeeded: false }));
      }),
    ),
    ...vms.flatMap(({ value: { spec, node, task } }) => {
      // A job may be creating, migrating or deleting the VM's volumes.
      const isNeeded = task === null || task.isDone;
      const ownedVolumes = getOwnedVolumes(spec).filter((volume) => volume.pool.name === pool);
      const keptVolumes = getKeptVolumes(spec).filter((volume) => volume.pool.name === pool);
      const owner = { kind: 'vm', name: spec.name } as const;
      const imageUsers = [...getAllDisks(spec), ...getInsertedIsos(spec)].filter(
        ({ volume }) => isNeeded && volume.pool.name === pool,
      );
      return [
        ...ownedVolumes.map(
          ({ name }): KnownVolume => ({
            name,
            node: isNeeded ? node : null,
            owner: { kind: 'vm', name: spec.name },
            isNeeded,
          }),
        ),
        ...keptVolumes.map(({ name }) => ({ name, node: null, owner, isNeeded: false })),
        ...imageUsers.flatMap(({ image }) =>
          image !== null && bases.has(image) ? [baseImageEntry(image, bases.get(image) ?? '', node)] : [],
        ),
      ];
    }),
  ];
};

type ComparisonInput = {
  readonly node: string | null;
  readonly before: readonly KnownVolume[];
  readonly after: readonly KnownVolume[];
  readonly last: ScanRecord | undefined;
};

/**
 * Classifies the volumes of one directory. The records are read before and after the listing, so a volume that was
 * created or deleted in between counts as neither new nor missing.
 */
const classifyVolumes = (
  { volumes, isComplete }: NodeListing,
  { node, before, after, last }: ComparisonInput,
): PoolVolume[] => {
  const inDirectory = (knownVolumes: readonly KnownVolume[]) =>
    knownVolumes.filter((volume) => node === null || volume.node === null || volume.node === node);
  const needed = (knownVolumes: readonly KnownVolume[]) =>
    new Set(inDirectory(knownVolumes).flatMap(({ name, isNeeded }) => (isNeeded ? [name] : [])));
  const owners = new Map(inDirectory([...before, ...after]).map(({ name, owner }) => [name, owner]));
  const findOwner = (name: string): Owner | null =>
    owners.get(name) ?? (name.startsWith(`image-${TINY_IMAGE}@`) ? { kind: 'image', name: TINY_IMAGE } : null);
  const unowned = new Set(last?.unknownVolumes);
  const names = new Set(volumes.map(({ name }) => name));
  const stillNeeded = needed(after);
  const expected = new Set([...[...needed(before)].filter((name) => stillNeeded.has(name)), ...unowned]);
  const missingVolume = {
    node,
    state: 'missing',
    format: null,
    sizeBytes: null,
    virtualBytes: null,
    base: null,
  } as const;
  return [
    ...volumes.map((found): PoolVolume => {
      const owner = findOwner(found.name);
      return { ...found, node, owner, state: owner === null && !unowned.has(found.name) ? 'new' : 'present' };
    }),
    ...[...expected].flatMap((name) =>
      names.has(name) || !isComplete ? [] : [{ ...missingVolume, name, owner: findOwner(name) }],
    ),
  ];
};

/** Lists each directory of a pool, and compares it with the records and with its previous scan. */
const listDirectories = async (
  deps: PoolsDeps,
  { pool, timeoutMs, withSnapshots }: ListingRequest,
  signal: AbortSignal,
): Promise<DirectoryListing[]> => {
  const { place } = pool;
  const before = await readKnownVolumes(deps, place.name, signal);
  const list = async (directory: Directory) => {
    const last = await deps.store.scans.get(toScanId({ pool: place.name, node: directory.node }), signal);
    const query = (node: string) =>
      listVolumesOnNode(deps.links, { node, pool: place, pageTimeoutMs: timeoutMs, withSnapshots }, signal);
    const response = await queryDirectory(deps, directory, query).then(
      (seen) => ({ seen, error: null }),
      (error: unknown) => ({ seen: { volumes: [], isComplete: false }, error }),
    );
    return { node: directory.node, last, ...response };
  };
  const responses = await Promise.all(getDirectories(pool).map(list));
  const after = await readKnownVolumes(deps, place.name, signal);
  return responses.map(({ seen, ...rest }) => ({
    ...rest,
    volumes: classifyVolumes(seen, { node: rest.node, before, after, last: rest.last?.value }),
    isComplete: seen.isComplete,
  }));
};

/** Lists a pool for display. Volumes that the last scan found to be new or missing are still shown that way. */
export const listPoolVolumes: typeof listDirectories = async (...args) =>
  (await listDirectories(...args)).map(({ volumes, ...listing }) => {
    const discovered = new Set(listing.last?.value.discovered);
    const names = new Set(volumes.map(({ name }) => name));
    const gone = (listing.isComplete ? (listing.last?.value.missing ?? []) : []).filter((name) => !names.has(name));
    const missingVolume = {
      node: listing.node,
      state: 'missing',
      owner: null,
      format: null,
      sizeBytes: null,
      virtualBytes: null,
      base: null,
    } as const;
    const marked = volumes.map(
      (volume): PoolVolume =>
        volume.state === 'present' && volume.owner === null && discovered.has(volume.name)
          ? { ...volume, state: 'new' }
          : volume,
    );
    return { ...listing, volumes: [...marked, ...gone.map((name) => ({ ...missingVolume, name }))] };
  });

/**
 * Stores the scan of one directory and records events for the changes. If an earlier attempt of the same job has done
 * that, its result is returned.
 */
const saveScan = async (
  deps: PoolsDeps,
  { pool, listing: { node, volumes, last } }: { readonly pool: string; readonly listing: DirectoryListing },
  run: JobRun,
): Promise<ScanRecord> => {
  if (last?.value.jobId === run.id) return last.value;
  const namesWhere = (predicate: (volume: PoolVolume) => boolean): string[] =>
    volumes
      .filter(predicate)
      .slice(0, MAX_STORED_NAMES)
      .map(({ name }) => name);
  const discovered = namesWhere(({ state }) => state === 'new');
  const missing = namesWhere(({ state }) => state === 'missing');
  const unowned = namesWhere(({ state, owner }) => state !== 'missing' && owner === null);
  const record: ScanRecord = {
    v: 1,
    pool,
    node,
    jobId: run.id,
    at: new Date(deps.clock.now()).toISOString(),
    unknownVolumes: unowned,
    discovered,
    missing,
  };
  const { scans } = deps.store;
  const txn = {
    compares: [scans.unchanged(toScanId(record), last?.modRevision ?? 0n)],
    then: [scans.put(toScanId(record), record)],
  };
  // A concurrent scan has already stored its result and recorded the events.
  if (!(await commit(deps, txn, { signal: run.signal })).ok) return record;
  const newlyMissing = missing.filter((name) => !last?.value.missing.includes(name));
  const where = node === null ? '' : ` on ${node}`;
  if (discovered.length > 0)
    deps.events.record({
      type: 'pool.volumes-discovered',
      subject: pool,
      detail: `New volumes found${where}: ${formatNames(discovered)}`,
    });
  if (newlyMissing.length > 0)
    deps.events.record({
      type: 'pool.volumes-missing',
      subject: pool,
      detail: `Volumes missing${where}: ${formatNames(newlyMissing)}`,
    });
  return record;
};

/**
 * Runs the job `storage-pool.scan` for a named pool.
 *
 * @throws AppError `NOT_FOUND`, or a node's error if no directory can be listed or the job should be retried.
 */
export const scanPool = async (deps: PoolsDeps, name: string, run: JobRun): Promise<PoolScanResult> => {
  const { signal } = run;
  const startedAt = deps.clock.monotonic();
  const pool = await findPool(deps, name, signal);
  const all = await listDirectories(deps, { pool, timeoutMs: SCAN_TIMEOUT_MS }, signal);
  const listings = all.filter(({ error }) => error === null);
  const failed = all.filter(({ error }) => error !== null);
  if (failed.length > 0 && (listings.length === 0 || run.attempt < PARTIAL_SCAN_FROM_ATTEMPT)) throw failed[0]?.error;
  const records: ScanRecord[] = [];
  let freeBytes = 0;
  for (const listing of listings) {
    if (!listing.isComplete)
      run.log(
        'the pool has more volumes than a host can report, so the scan is incomplete and no volume is marked as missing',
        'err',
      );
    records.push(await saveScan(deps, { pool: name, listing }, run));
    const query = (node: string) =>
      deps.links.call(
        { node, call: poolCalls.space },
        { pool: pool.place },
        { signal: withTimeout(signal, SCAN_TIMEOUT_MS) },
      );
    freeBytes += (
      await queryDirectory(
        deps,
        { node: listing.node, via: listing.node === null ? pool.nodes : [listing.node] },
        query,
      )
    ).freeBytes;
  }
  const discovered = records.flatMap((record) => record.discovered);
  const missing = records.flatMap((record) => record.missing);
  return {
    pool: name,
    volumes: listings.flatMap(({ volumes }) => volumes).filter(({ state }) => state !== 'missing').length,
    discovered: discovered.length,
    missing: missing.length,
    first: { discovered: discovered.slice(0, MAX_REPORTED_NAMES), missing: missing.slice(0, MAX_REPORTED_NAMES) },
    freeBytes,
    skippedNodes: failed.flatMap(({ node }) => node ?? []),
    tookMs: Math.round(deps.clock.monotonic() - startedAt),
  };
};
