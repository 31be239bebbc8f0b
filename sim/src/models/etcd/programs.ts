/** The models of the programs `etcd` and `etcdutl`. They take the command lines that Quorate gives to the real ones. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import https from 'node:https';
import net from 'node:net';
import { dirname } from 'node:path';
import tls from 'node:tls';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import { findVolume } from '../../kernel/files';
import { type Host, type Process, type Program, runForever } from '../../kernel/host';
import { sleep, world } from '../../kernel/world';
import { moveLeader } from './calls';
import { ETCD_VERSION, encodeDatabase, encodeWal, readDatabase, readWal, walPath } from './data-files';
import { type MemberOptions, RunningMember } from './member';
import { fetchCluster, type PeerFiles, toHostAndPort } from './peers';
import type { RaftData } from './raft';
import { serveConnection } from './server';
import { planCluster, State } from './state';
import { EMPTY_STORE, Store } from './store';

type Flags = (name: string, fallback?: string) => string;
type Data = Pick<MemberOptions, 'identity' | 'log' | 'state' | 'knownMembers'>;

const HASH_BYTES = 32;

/** The running members by their process, for the checks of a simulation. */
export const runningMembers = new WeakMap<Process, RunningMember>();

const parseFlags =
  (argv: readonly string[]): Flags =>
  (name, fallback = '') =>
    argv.find((argument) => argument.startsWith(`--${name}=`))?.slice(name.length + 3) ?? fallback;

const createLog = (index: number): RaftData => {
  const term = Math.sign(index);
  return { term, vote: 0n, commitIndex: index, baseIndex: index, baseTerm: term, entries: [] };
};

/** Returns the data of a member of a new cluster, whose first log entries have added its members. */
const planNewMember = (flag: Flags, store = EMPTY_STORE): Data => {
  const { members, clusterId } = planCluster(flag('initial-cluster'), flag('initial-cluster-token'));
  const memberId = members.find(({ name }) => name === flag('name'))?.id ?? 0n;
  const state = { appliedIndex: members.length, members, removedIds: [], store };
  return { identity: { memberId, clusterId }, log: createLog(members.length), state, knownMembers: [] };
};

const join = async (flag: Flags, files: PeerFiles): Promise<Data> => {
  const urls = planCluster(flag('initial-cluster'), '').members.map(({ peerUrl }) => peerUrl);
  const ownUrl = flag('initial-advertise-peer-urls');
  for (const url of urls.filter((candidate) => candidate !== ownUrl)) {
    const cluster = await fetchCluster(url, files);
    if (cluster === null) continue;
    const { members, clusterId } = cluster;
    const own = members.find(({ peerUrl }) => peerUrl === ownUrl);
    if (members.length !== urls.length) throw new Error('error validating peerURLs: member count is unequal');
    if (own === undefined) throw new Error('error validating peerURLs: PeerURLs: no match found for existing member');
    const state = { appliedIndex: 0, members: [], removedIds: [], store: EMPTY_STORE };
    return { identity: { memberId: own.id, clusterId }, log: createLog(0), state, knownMembers: members };
  }
  throw new Error(
    'cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs',
  );
};

/** `--force-new-cluster` drops the entries that are not known to be committed, and all other members. */
const forceNewCluster = ({ identity, log, state: stored }: Data): Data => {
  const state = new State(stored);
  for (const { command } of log.entries.slice(state.appliedIndex - log.baseIndex, log.commitIndex - log.baseIndex))
    state.apply(command);
  state.members = [{ ...state.requireMember(identity.memberId), isLearner: false }];
  return {
    identity,
    log: { ...createLog(state.appliedIndex), term: log.term },
    state: state.export(),
    knownMembers: [],
  };
};

const loadData = async (flag: Flags, files: PeerFiles): Promise<Data> => {
  const dataDir = flag('data-dir');
  const volume = findVolume(dataDir);
  await volume?.waitForFlush();
  if (volume?.isFull) throw new Error('cannot access data directory: no space left on device');
  const wal = readWal(dataDir);
  if (wal === null) return flag('initial-cluster-state') === 'existing' ? join(flag, files) : planNewMember(flag);
  const state = await readDatabase(databaseFilePath(dataDir)).catch((cause: unknown) => {
    throw new Error('failed to open database: invalid database', { cause });
  });
  const data = { identity: wal.identity, log: wal.data, state, knownMembers: [] };
  if (state.members.length === 0) return { ...data, knownMembers: (await join(flag, files)).knownMembers };
  return flag('force-new-cluster') === 'true' ? forceNewCluster(data) : data;
};

const formatMetrics = ({ flushCount, peers, state, options }: RunningMember): string => {
  const others = state.members.filter(({ id }) => id !== options.identity.memberId);
  return [
    `etcd_disk_wal_fsync_duration_seconds_count ${flushCount}`,
    `etcd_disk_wal_fsync_duration_seconds_sum ${flushCount * 0.0015}`,
    ...others.map(
      ({ id }) => `etcd_network_active_peers{Remote="${id.toString(16)}"} ${Number(peers?.getConnectedMs(id) != null)}`,
    ),
  ].join('\n');
};

/** Listens for clients. Returns a function that starts serving them. Until then, their connections hang. */
const listenForClients = (member: RunningMember, flag: Flags): (() => void) => {
  const limits = { maxTxnOps: Number(flag('max-txn-ops', '128')), maxLearners: Number(flag('max-learners', '1')) };
  const serve = (socket: net.Socket): void => serveConnection(member, socket, limits);
  const url = flag('listen-client-urls');
  const isPrivate = url.startsWith('unix://');
  const read = (name: string) => (isPrivate ? undefined : readFileSync(flag(name)));
  const credentials = { cert: read('cert-file'), ca: read('trusted-ca-file'), requestCert: true };
  const tlsServer = tls.createServer(credentials, serve);
  let waiting: net.Socket[] | null = [];
  const server = net.createServer((socket) => {
    if (waiting !== null) waiting.push(socket.on('error', () => undefined).resume());
    else if (isPrivate) serve(socket);
    else tlsServer.emit('connection', socket);
  });
  const toSocketPath = (socketUrl: string): string => {
    const path = socketUrl.replace(/^unixs?:\/\//, '');
    rmSync(path, { force: true });
    return path;
  };
  server.listen(isPrivate ? { path: toSocketPath(url) } : toHostAndPort(url));
  const metricsUrl = flag('listen-client-http-urls');
  if (metricsUrl !== '')
    https
      .createServer(credentials, (_request, response) => response.end(formatMetrics(member)))
      .listen(toSocketPath(metricsUrl));
  return () => {
    for (const socket of waiting ?? []) socket.destroy();
    waiting = null;
  };
};

/** A leader that is stopped first transfers its role to the voter that has been connected the longest. */
const transferLeadership = async (member: RunningMember): Promise<void> => {
  const getAgeMs = (id: bigint): number => member.peers?.getConnectedMs(id) ?? -1;
  const others = member.state.voters.filter(({ id }) => id !== member.raft.leaderId && getAgeMs(id) >= 0);
  const [successor] = others.sort((a, b) => getAgeMs(b.id) - getAgeMs(a.id));
  if (successor !== undefined) await moveLeader(member, successor.id).catch(() => undefined);
};

export const runEtcd: Program = async (self) => {
  if (self.argv.includes('--version')) return self.stdout.write(`etcd Version: ${ETCD_VERSION}\n`);
  const flag = parseFlags(self.argv);
  const exit = (msg: string, code: number): void => {
    self.stderr.write(`${JSON.stringify({ level: code === 0 ? 'warn' : 'fatal', msg })}\n`);
    self.terminate({ code, signal: null });
  };
  await sleep(world.random.between(50, 250));
  const files = {
    certFile: flag('peer-cert-file'),
    caFile: flag('peer-trusted-ca-file'),
    allowedCn: flag('peer-cert-allowed-cn'),
  };
  const data = await loadData(flag, files).catch((error: Error) => exit(error.message, 1));
  if (data === undefined) return 1;
  const member = new RunningMember({
    ...data,
    dataDir: flag('data-dir'),
    heartbeatMs: Number(flag('heartbeat-interval')),
    electionMs: Number(flag('election-timeout')),
    peer: files.certFile === '' ? null : { listenUrl: flag('listen-peer-urls'), files },
    exit,
  });
  runningMembers.set(self, member);
  self.signalHandlers.set('SIGTERM', () => void transferLeadership(member).then(() => exit('closed etcd server', 0)));
  const startServing = listenForClients(member, flag);
  // A member serves clients only after it has committed its name, which requires a quorum.
  const attributes = { id: data.identity.memberId, name: flag('name'), clientUrls: [flag('advertise-client-urls')] };
  const publish = (): Promise<unknown> =>
    member.commit({ kind: 'publish', ...attributes }).catch(() => sleep(10).then(publish));
  await publish();
  startServing();
  return runForever();
};

const restoreSnapshot = async (argv: readonly string[]): Promise<void> => {
  const flag = parseFlags(argv);
  const [, , , file = ''] = argv;
  const dataDir = flag('data-dir');
  if (existsSync(dataDir) && readdirSync(dataDir).length > 0)
    throw new Error(`data-dir "${dataDir}" not empty or could not be read`);
  const bytes = await readFile(file);
  const hash = createHash('sha256').update(bytes.subarray(0, -HASH_BYTES)).digest();
  if (!argv.includes('--skip-hash-check') && !hash.equals(bytes.subarray(-HASH_BYTES)))
    throw new Error('snapshot missing hash or has a wrong sha256');
  const store = new Store((await readDatabase(file)).store);
  store.revision += Number(flag('bump-revision', '0'));
  if (argv.includes('--mark-compacted')) store.compact(store.revision);
  const { identity, log, state } = planNewMember(flag, store.export());
  for (const [path, content] of [
    [databaseFilePath(dataDir), encodeDatabase(state)] as const,
    [walPath(dataDir), encodeWal(identity, log)] as const,
  ]) {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    await writeFile(path, content, { mode: 0o600, flush: true });
  }
};

const runEtcdutl: Program = async (self) => {
  if (self.argv[1] === 'version') return self.stdout.write(`etcdutl version: ${ETCD_VERSION}\n`);
  await sleep(world.random.between(50, 250));
  return restoreSnapshot(self.argv).catch((error: NodeJS.ErrnoException) => {
    self.stderr.write(`Error: ${error.code === 'ENOSPC' ? 'no space left on device' : error.message}\n`);
    return 1;
  });
};

export const installEtcd = (host: Host): void => {
  host.installProgram('/usr/bin/etcd', runEtcd);
  host.installProgram('/usr/bin/etcdutl', runEtcdutl);
};
