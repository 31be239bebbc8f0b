/**
 * The simulator's program for page and CLI tests. It runs one cluster at a time, keeps the simulated clock level with
 * the real one, and connects the test's sockets to the replicas. `start-simulator.ts` is the other side.
 */
import { errorChain } from '@quorate/core/errors/app-error';
import { ADMIN_SOCKET } from '../cluster/api';
import { ADMINISTRATOR, type Cluster, startCluster } from '../cluster/cluster';
import { DASHBOARD_DIR } from '../cluster/daemon';
import type { Server } from '../cluster/server';
import { sharedVolume, startVmCluster } from '../cluster/vms';
import { hosts } from '../kernel/host';
import { runForever } from '../kernel/process';
import { EPOCH_MS, runTasks, schedule, world } from '../kernel/world';
import { realClock } from '../node/install';
import { connect, type Socket } from '../node/net';
import { unmodeledCalls } from '../node/unmodeled';
import { until } from '../scenario';
import { record, violate } from '../timeline';
import type { FromSimulator, ServedOptions, Target, ToSimulator, Traffic } from './messages';

/** A cluster starts this far in the past, so that its start does not wait for the real clock. */
const HEAD_START_MS = 6_000;
/** The clock advances in short steps for a while after each message, and otherwise in long ones, to save CPU time. */
const STEP_MS = { short: 3, long: 100 };
const SHORT_STEPS_FOR_MS = 100;

const state = {
  /** The real time that corresponds to the simulated time 0. */
  originMs: realClock.now(),
  lastMessageAtMs: 0,
  dashboard: new Map() as ReadonlyMap<string, Buffer>,
  cluster: null as Cluster | null,
  wake: (): void => undefined,
};
const inbox: ToSimulator[] = [];
const outbox: FromSimulator[] = [];
/** The functions that pass the test's traffic to each connection. */
const connections = new Map<number, (data: Traffic['data']) => void>();

const describe = (error: unknown): string => errorChain(error).join(': ');

const start = async ({ replicas = 1, runsVms, settings = {} }: ServedOptions, urls: readonly string[]) => {
  const install = (server: Server): void => {
    server.clockOffsetMs = state.originMs - EPOCH_MS;
    for (const [path, content] of state.dashboard) server.installFile(`${DASHBOARD_DIR}/${path}`, content);
    // The model of TLS does not encrypt, so a real client could not connect to it.
    const listener = { address: '127.0.0.1:8080', tls: 'off', advertise_url: urls[server.number] };
    server.configure({ listeners: { public: listener } });
    server.configure(settings);
  };
  const cluster = await (runsVms ? startVmCluster : startCluster)({ replicas, install: [install], usesSocket: true });
  const hasNodes = async () => (await cluster.api.nodes.list.query({})).items.length === replicas;
  if (runsVms) await until('all nodes are registered', hasNodes);
  state.cluster = cluster;
  outbox.push({ kind: 'started', credentials: { administrator: ADMINISTRATOR, apiToken: cluster.token } });
};

const stop = (): void => {
  for (const host of hosts.values()) if (host !== world.root.host) host.powerOff();
  sharedVolume.root.entries.clear();
  state.cluster = null;
  record.violation = null;
};

/** Opens a connection from a new process on the replica's host. */
const open = (id: number, { replica, listener }: Target): void => {
  const send = (data: Traffic['data']): void => void outbox.push({ kind: 'traffic', id, data });
  const client = state.cluster?.host(replica).run(['/usr/bin/socat'], runForever);
  if (client === undefined) {
    send('close');
    return;
  }
  let socket: Socket;
  const address = listener === 'admin' ? { path: ADMIN_SOCKET } : { port: 8_080 };
  const begin = (): void => {
    socket = connect({ ...address, allowHalfOpen: true });
    socket.on('data', send).on('end', () => send('end'));
    socket.on('error', () => undefined).on('close', () => client.kill());
  };
  const pass = (data: Traffic['data']): unknown => {
    if (data === 'close') return socket.destroy();
    return data === 'end' ? socket.end() : socket.write(data);
  };
  schedule(0, begin, client);
  connections.set(id, (data) => schedule(0, () => pass(data), client));
  client.exitHandlers.add(() => connections.delete(id) && send('close'));
};

const handle = (message: ToSimulator): void => {
  if (message.kind === 'install') state.dashboard = message.dashboard;
  else if (message.kind === 'stop') stop();
  else if (message.kind === 'connect') open(message.id, message.target);
  else if (message.kind === 'traffic') connections.get(message.id)?.(message.data);
  else {
    state.originMs -= HEAD_START_MS;
    start(message.options, message.urls).catch((error) => outbox.push({ kind: 'failed', reason: describe(error) }));
  }
};

/** Runs the tasks that are due by the real clock. */
const catchUp = async (): Promise<void> => {
  let isLevel = false;
  const finish = (): void => {
    isLevel = true;
  };
  schedule(Math.max(0, realClock.now() - state.originMs - world.nowMs), finish, world.root);
  await runTasks(() => isLevel);
  if (unmodeledCalls.size > 0) violate(`the simulator has no model of ${[...unmodeledCalls].join(', ')}`);
  unmodeledCalls.clear();
};

const onUnhandledError = (error: unknown): void => {
  if (world.current.exit === null) violate(`unhandled error in ${world.current.name}: ${describe(error)}`);
};

record.logLevel = 'error';
process.on('unhandledRejection', onUnhandledError).on('uncaughtException', onUnhandledError);
process.on('disconnect', () => process.exit(0));
process.on('message', (message: ToSimulator) => {
  inbox.push(message);
  state.wake();
});
for (;;) {
  if (outbox.length > 0) state.lastMessageAtMs = realClock.now();
  for (const message of outbox.splice(0)) process.send?.(message);
  const isBusy = realClock.now() - state.lastMessageAtMs < SHORT_STEPS_FOR_MS;
  if (inbox.length === 0)
    await new Promise<void>((resolve) => {
      state.wake = resolve;
      realClock.setTimeout(resolve, isBusy ? STEP_MS.short : STEP_MS.long);
    });
  for (const message of inbox.splice(0)) {
    state.lastMessageAtMs = realClock.now();
    schedule(0, () => handle(message), world.root);
  }
  await catchUp();
}
