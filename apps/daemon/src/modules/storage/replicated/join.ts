/** The steps of the job that create the Ceph cluster, and that give the selected hosts its key and their monitors. */
import { AppError } from '@quorate/core/errors/app-error';
import { type CephMembership, MONITOR_COUNT } from '@quorate/core/storage/ceph';
import { listPeers } from './addresses';
import { listNodes, readMemberships, type StorageDeps } from './deps';
import { readCeph, requireCeph } from './observe';
import type { StorageRecord } from './store';

type Work = {
  /** It already lists the selected hosts. */
  readonly record: StorageRecord;
  readonly disks: readonly { readonly host: string; readonly address: string }[];
};
type Run = { readonly report: (detail: string) => Promise<void>; readonly signal: AbortSignal };
type Hosts = {
  readonly record: StorageRecord;
  /** The selected hosts, with their addresses. */
  readonly selected: ReadonlyMap<string, string>;
  readonly members: ReadonlyMap<string, CephMembership>;
  /** The recorded nodes that do not respond. */
  readonly silent: readonly string[];
  readonly peers: string[];
};

/** Throws `CONFLICT` if a selected host belongs to another Ceph cluster, and the errors of the hosts. */
export const joinHosts = async (deps: StorageDeps, work: Work, run: Run): Promise<void> => {
  const { signal } = run;
  const { fsid, setUp } = work.record;
  const hosts = await observeHosts(deps, work, signal);
  const { members, peers, record, selected } = hosts;
  if (setUp !== null) await createCluster(deps, hosts, run);
  for (const host of members.keys()) await deps.calls(host).call('configureCeph', { fsid, peers }, signal);
  // An interrupted addition of the second monitor can leave the first one without a quorum.
  if (setUp !== null && (await readCeph(deps, record, signal)).ceph === null)
    await Promise.allSettled(
      [...members].map(
        ([host, { hasMonitor }]) => hasMonitor && deps.calls(host).call('addCephMonitor', { fsid }, signal),
      ),
    );
  const { source, state } = await requireCeph(deps, record, signal);
  const monitors = state.monitors.map(({ address }) => address);
  for (const [name, address] of selected) {
    if (members.has(name) || name === source) continue;
    await run.report(`connecting ${name} to Ceph`);
    const { adminKey } = await deps.calls(source).call('readCephAdminKey', { fsid }, signal);
    await deps.calls(name).call('joinCeph', { fsid, name, address, peers, adminKey, monitors }, signal);
  }
  for (const name of selected.keys()) await provideMonitor(deps, { ...hosts, name }, run);
};

const observeHosts = async (deps: StorageDeps, { record, disks }: Work, signal: AbortSignal): Promise<Hosts> => {
  const selected = new Map(disks.map(({ host, address }) => [host, address]));
  const recorded = (await listNodes(deps, signal)).flatMap(({ name }) => (record.hosts.includes(name) ? name : []));
  const memberships = await readMemberships(deps, recorded, signal);
  for (const name of selected.keys()) {
    if (!memberships.has(name)) throw unreachableError(name);
    const fsid = memberships.get(name)?.fsid ?? record.fsid;
    if (fsid !== record.fsid)
      throw new AppError('CONFLICT', { message: `${name} belongs to the Ceph cluster ${fsid}` });
  }
  const members = new Map(
    [...memberships].flatMap(([name, membership]) => (membership?.fsid === record.fsid ? [[name, membership]] : [])),
  );
  const cephAddresses = [...selected.values(), ...[...members.values()].map(({ address }) => address)];
  const peers = await listPeers(deps, { cephAddresses, network: record.network }, signal);
  return { record, selected, members, peers, silent: recorded.filter((name) => !memberships.has(name)) };
};

const unreachableError = (name: string): AppError =>
  new AppError('HOST_SERVICE_UNREACHABLE', { message: `host ${name} does not respond` });

/** Creates the cluster only if no recorded host can have it. On a member, the call only finishes an interrupted creation. */
const createCluster = async (deps: StorageDeps, hosts: Hosts, { report, signal }: Run): Promise<void> => {
  const { members, peers, record, selected, silent } = hosts;
  const [member, other] = members;
  if (other !== undefined) return;
  if (member === undefined && silent[0] !== undefined) throw unreachableError(silent[0]);
  const [name, address] = member ? [member[0], member[1].address] : ([...selected][0] ?? []);
  if (name === undefined || address === undefined) return;
  await report(`creating the Ceph cluster on ${name}`);
  await deps.calls(name).call('createCeph', { fsid: record.fsid, name, address, peers }, signal);
};

/**
 * Gives a selected host a monitor if fewer than three others exist, or finishes the one that it has. The host removes a
 * former monitor of its name. The loop makes all other changes of the monitors.
 */
const provideMonitor = async (deps: StorageDeps, { name, record }: Hosts & { name: string }, run: Run) => {
  const { monitors } = (await requireCeph(deps, record, run.signal)).state;
  const others = monitors.filter((monitor) => monitor.name !== name);
  if (others.length >= MONITOR_COUNT || others.some(({ isInQuorum }) => !isInQuorum)) return;
  const isRunning = monitors.some((monitor) => monitor.name === name && monitor.isInQuorum);
  await run.report(`${isRunning ? 'checking' : 'starting'} the monitor of ${name}`);
  await deps.calls(name).call('addCephMonitor', { fsid: record.fsid }, run.signal);
  if (!isRunning)
    deps.events.record({ type: 'storage.monitor-added', subject: name, detail: 'The monitor is in the quorum' });
};
