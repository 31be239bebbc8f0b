/** What lies in a pool, whose it is, and what is not as it was. Looking changes nothing; a scan notes what it saw, for the next one to compare with. */
import { TINY_IMAGE } from '@quorate/core/api/images';
import type { PoolScanResult, PoolVolume } from '@quorate/core/api/pools';
import { type FoundVolume, poolCalls } from '@quorate/core/compute/pool-calls';
import { ownVolumesOf } from '@quorate/core/compute/vm';
import { withTimeout } from '@quorate/kit/abort';
import type { Stored } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { filesOf } from '../backups/store';
import { askDirectory, type Directory, directoriesOf, findPool, type KnownPool, type PoolsDeps, some } from './deps';
import { baseNameOf } from './provide';
import { type ScanRow, scanIdOf } from './store';

type Owner = NonNullable<PoolVolume['owner']>;
/** A volume that the records know. `node` null: on any. `isNeeded`: it must be there. */
type Claim = { readonly name: string; readonly node: string | null; readonly owner: Owner; readonly isNeeded: boolean };
/** Of one directory. `error`: why nobody told of it. */
type Look = {
  readonly node: string | null;
  readonly volumes: readonly PoolVolume[];
  readonly isComplete: boolean;
  readonly error: unknown;
  readonly last: Stored<ScanRow> | null;
};

const SCAN_MS = 60_000;
/** Names of each sort in the result of a job. */
const TOLD_MAX = 50;
/** Attempts that wait for a node; then the scan is of those that answer. */
const PATIENT_ATTEMPTS = 3;

const claimsOf = async (deps: PoolsDeps, pool: string, signal: AbortSignal): Promise<readonly Claim[]> => {
  const [{ vms }, images, backups] = await Promise.all([
    deps.vms.look(signal),
    deps.store.images.all(signal),
    deps.backups.all(signal),
  ]);
  const bases = new Map(
    images.flatMap(({ value: row }) =>
      row.content === null ? [] : [[row.name, baseNameOf({ ...row, ...row.content })] as const],
    ),
  );
  const ofImage = (image: string, name: string, node: string | null): Claim => ({
    name,
    node,
    owner: { kind: 'image', name: image },
    isNeeded: node !== null,
  });
  return [
    ...[...bases].map(([image, name]) => ofImage(image, name, null)),
    ...backups.flatMap(({ value: row }) => {
      const { place, phase, work } = row;
      const owner = { kind: 'backup', name: row.vm.name } as const;
      const kept =
        place.kind === 'node' && place.pool.name === pool
          ? filesOf(row).map((name) => ({ name, node: place.node }))
          : [];
      const passing = (work?.scratch?.volumes ?? []).map(
        ({ name }): Claim => ({ name, node: null, owner, isNeeded: false }),
      );
      return [...kept.map((file): Claim => ({ ...file, owner, isNeeded: phase === 'kept' })), ...passing];
    }),
    ...vms.flatMap(({ value: { spec, node, task } }) => {
      // A job may be making them, moving them or taking them away.
      const isNeeded = task === null || task.isDone;
      const own = ownVolumesOf(spec).filter((volume) => volume.pool.name === pool);
      const read = [...spec.disks, ...(spec.iso === null ? [] : [spec.iso])].filter(
        ({ volume }) => isNeeded && volume.pool.name === pool,
      );
      return [
        ...own.map(
          ({ name }): Claim => ({
            name,
            node: isNeeded ? node : null,
            owner: { kind: 'vm', name: spec.name },
            isNeeded,
          }),
        ),
        ...read.flatMap(({ image }) =>
          image !== null && bases.has(image) ? [ofImage(image, bases.get(image) ?? '', node)] : [],
        ),
      ];
    }),
  ];
};

type Seen = { readonly volumes: readonly FoundVolume[]; readonly isComplete: boolean };
type Known = {
  readonly node: string | null;
  readonly before: readonly Claim[];
  readonly after: readonly Claim[];
  readonly last: ScanRow | undefined;
};

/** The records are read before and after: what came or went meanwhile is neither new nor missing. */
const compare = ({ volumes, isComplete }: Seen, { node, before, after, last }: Known): PoolVolume[] => {
  const here = (claims: readonly Claim[]) =>
    claims.filter((claim) => node === null || claim.node === null || claim.node === node);
  const needed = (claims: readonly Claim[]) =>
    new Set(here(claims).flatMap(({ name, isNeeded }) => (isNeeded ? [name] : [])));
  const owners = new Map(here([...before, ...after]).map(({ name, owner }) => [name, owner]));
  const ownerOf = (name: string): Owner | null =>
    owners.get(name) ?? (name.startsWith(`image-${TINY_IMAGE}@`) ? { kind: 'image', name: TINY_IMAGE } : null);
  const strangers = new Set(last?.strangers);
  const names = new Set(volumes.map(({ name }) => name));
  const stillNeeded = needed(after);
  const expected = new Set([...[...needed(before)].filter((name) => stillNeeded.has(name)), ...strangers]);
  const nothing = { node, state: 'missing', format: null, sizeBytes: null, virtualBytes: null, base: null } as const;
  return [
    ...volumes.map((found): PoolVolume => {
      const owner = ownerOf(found.name);
      return { ...found, node, owner, state: owner === null && !strangers.has(found.name) ? 'appeared' : 'present' };
    }),
    ...[...expected].flatMap((name) =>
      names.has(name) || !isComplete ? [] : [{ ...nothing, name, owner: ownerOf(name) }],
    ),
  ];
};

/** Each directory as it is now, compared with the records and with its last scan. */
const lookAnew = async (
  deps: PoolsDeps,
  { pool, withinMs }: { readonly pool: KnownPool; readonly withinMs: number },
  signal: AbortSignal,
): Promise<Look[]> => {
  const { place } = pool;
  const before = await claimsOf(deps, place.name, signal);
  const list = async (directory: Directory) => {
    const last = await deps.store.scans.get(scanIdOf({ pool: place.name, node: directory.node }), signal);
    const ask = (node: string) =>
      deps.links.call({ node, call: poolCalls.list }, { pool: place }, { signal: withTimeout(signal, withinMs) });
    const answer = await askDirectory(deps, directory, ask).then(
      (seen) => ({ seen, error: null }),
      (error: unknown) => ({ seen: { volumes: [], isComplete: false }, error }),
    );
    return { node: directory.node, last, ...answer };
  };
  const answers = await Promise.all(directoriesOf(pool).map(list));
  const after = await claimsOf(deps, place.name, signal);
  return answers.map(({ seen, ...rest }) => ({
    ...rest,
    volumes: compare(seen, { node: rest.node, before, after, last: rest.last?.value }),
    isComplete: seen.isComplete,
  }));
};

/** For people: what the last scan found new or gone is still shown so. */
export const lookIntoPool: typeof lookAnew = async (...asked) =>
  (await lookAnew(...asked)).map(({ volumes, ...look }) => {
    const appeared = new Set(look.last?.value.appeared);
    const names = new Set(volumes.map(({ name }) => name));
    const gone = (look.isComplete ? (look.last?.value.missing ?? []) : []).filter((name) => !names.has(name));
    const nothing = {
      node: look.node,
      state: 'missing',
      owner: null,
      format: null,
      sizeBytes: null,
      virtualBytes: null,
      base: null,
    } as const;
    const marked = volumes.map(
      (one): PoolVolume =>
        one.state === 'present' && one.owner === null && appeared.has(one.name) ? { ...one, state: 'appeared' } : one,
    );
    return { ...look, volumes: [...marked, ...gone.map((name) => ({ ...nothing, name }))] };
  });

/** Notes what was seen of one directory, and tells what is news. An attempt that follows one of its own job finds that done. */
const note = async (
  deps: PoolsDeps,
  { pool, look: { node, volumes, last } }: { readonly pool: string; readonly look: Look },
  run: JobRun,
): Promise<ScanRow> => {
  if (last?.value.jobId === run.id) return last.value;
  const named = (is: (volume: PoolVolume) => boolean): string[] => volumes.filter(is).map(({ name }) => name);
  const appeared = named(({ state }) => state === 'appeared');
  const missing = named(({ state }) => state === 'missing');
  const strangers = named(({ state, owner }) => state !== 'missing' && owner === null);
  const row: ScanRow = {
    v: 1,
    pool,
    node,
    jobId: run.id,
    at: new Date(deps.clock.now()).toISOString(),
    strangers,
    appeared,
    missing,
  };
  const { scans } = deps.store;
  const txn = {
    compares: [scans.unchanged(scanIdOf(row), last?.modRevision ?? 0n)],
    then: [scans.put(scanIdOf(row), row)],
  };
  // Another scan was faster, and has told of it.
  if (!(await commit(deps, txn, { signal: run.signal })).ok) return row;
  const newlyMissing = missing.filter((name) => !last?.value.missing.includes(name));
  const where = node === null ? '' : ` on ${node}`;
  if (appeared.length > 0)
    deps.events.record({
      type: 'pool.volumes-appeared',
      subject: pool,
      detail: `New volumes found${where}: ${some(appeared)}`,
    });
  if (newlyMissing.length > 0)
    deps.events.record({
      type: 'pool.volumes-missing',
      subject: pool,
      detail: `Volumes missing${where}: ${some(newlyMissing)}`,
    });
  return row;
};

/** The work of `storage-pool.scan` for a pool of nodes. Throws NOT_FOUND, and what its nodes do when none of them tells of it. */
export const scanPool = async (deps: PoolsDeps, name: string, run: JobRun): Promise<PoolScanResult> => {
  const { signal } = run;
  const startedAt = deps.clock.monotonic();
  const pool = await findPool(deps, name, signal);
  const all = await lookAnew(deps, { pool, withinMs: SCAN_MS }, signal);
  const looks = all.filter(({ error }) => error === null);
  const failed = all.filter(({ error }) => error !== null);
  if (failed.length > 0 && (looks.length === 0 || run.attempt < PATIENT_ATTEMPTS)) throw failed[0]?.error;
  const rows: ScanRow[] = [];
  let freeBytes = 0;
  for (const look of looks) {
    if (!look.isComplete)
      run.log(
        'the pool has more volumes than a node can report, so the scan is incomplete and no volume is marked as missing',
        'err',
      );
    rows.push(await note(deps, { pool: name, look }, run));
    const ask = (node: string) =>
      deps.links.call({ node, call: poolCalls.space }, { pool: pool.place }, { signal: withTimeout(signal, SCAN_MS) });
    freeBytes += (
      await askDirectory(deps, { node: look.node, via: look.node === null ? pool.nodes : [look.node] }, ask)
    ).freeBytes;
  }
  const appeared = rows.flatMap((row) => row.appeared);
  const missing = rows.flatMap((row) => row.missing);
  return {
    pool: name,
    volumes: looks.flatMap(({ volumes }) => volumes).filter(({ state }) => state !== 'missing').length,
    appeared: appeared.length,
    missing: missing.length,
    first: { appeared: appeared.slice(0, TOLD_MAX), missing: missing.slice(0, TOLD_MAX) },
    freeBytes,
    unanswered: failed.flatMap(({ node }) => node ?? []),
    tookMs: Math.round(deps.clock.monotonic() - startedAt),
  };
};
