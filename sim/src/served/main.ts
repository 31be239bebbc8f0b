/**
 * The simulator's program for page and CLI tests. It runs one cluster at a time, keeps the simulated clock level with
 * the real one, and connects the test's sockets to the replicas. `start-simulator.ts` is the other side.
 */
import { errorChain } from '@quorate/core/errors/app-error';
import { ADMIN_SOCKET } from '../cluster/api';
import { ADMINISTRATOR, type Cluster } from '../cluster/cluster';
import { DASHBOARD_DIR } from '../cluster/daemon';
import type { Server } from '../cluster/server';
import { sharedVolume } from '../cluster/vms';
import { getCurrentProcess, hosts, runForever } from '../kernel/host';
import { EPOCH_MS, runTasks, schedule, sleep, world } from '../kernel/world';
import { cephClusters } from '../models/ceph/cluster';
import { guests } from '../models/qemu/guests';
import { realClock } from '../node/install';
import { connect, type Socket } from '../node/net';
import { unmodeledCalls } from '../node/unmodeled';
import { record, violate } from '../timeline';
import { createCalls } from './calls';
import { createControls } from './controls';
import { createInterceptor } from './intercept';
import type { Controls, Credentials, FromSimulator, ServedOptions, Target, ToSimulator, Traffic } from './messages';
import { estimateStartMs, startServedCluster } from './start-served-cluster';

/** The clock advances in short steps for a while after each message, and otherwise in long ones, to save CPU time. */
const STEP_MS = { short: 3, long: 100 };
const SHORT_STEPS_FOR_MS = 100;
/** The simulator reads the test's messages at least this often in simulated time. */
const MAX_STEP_MS = 100;

const state = {
  /** The real time that corresponds to the simulated time 0. */
  originMs: realClock.now(),
  lastMessageAtMs: 0,
  dashboard: new Map() as ReadonlyMap<string, Buffer>,
  cluster: null as Cluster | null,
  controls: null as Controls | null,
  /** While this is positive, the simulated clock does not wait for the real one. */
  hurryCount: 0,
  wake: (): void => undefined,
};
const inbox: ToSimulator[] = [];
const outbox: FromSimulator[] = [];
/** The functions that pass the test's traffic to each connection. */
const connections = new Map<number, (data: Traffic['data']) => void>();

const describe = (error: unknown): string => errorChain(error).join(': ');

const calls = createCalls(
  (message) => void outbox.push(message),
  (resume) => {
    const caller = world.current;
    return (reply) => void schedule(0, () => resume(reply), caller);
  },
);
const interceptor = createInterceptor((...args) => calls.call('runPatch', ...args));

const hurry = <T>(work: () => Promise<T>): Promise<T> => {
  state.hurryCount += 1;
  return work().finally(() => {
    state.hurryCount -= 1;
  });
};

const start = async (options: ServedOptions, urls: readonly string[]): Promise<Credentials> => {
  // The cluster starts in the past, so that its clocks are about right when it is ready.
  const clockOffsetMs = realClock.now() - estimateStartMs(options) - world.nowMs - EPOCH_MS;
  state.originMs = clockOffsetMs + EPOCH_MS;
  const prepare = (server: Server): void => {
    server.clockOffsetMs = clockOffsetMs;
    for (const [path, content] of state.dashboard) server.installFile(`${DASHBOARD_DIR}/${path}`, content);
    // The model of TLS does not encrypt, so a real client could not connect to it.
    const listener = { address: '127.0.0.1:8080', tls: 'off', advertise_url: urls[server.number] };
    server.configure({ listeners: { public: listener } });
    server.configure(options.settings ?? {});
  };
  const cluster = await hurry(() => startServedCluster(options, prepare));
  await sleep(Math.max(0, measureLagMs()));
  Object.assign(state, { cluster, controls: createControls(cluster, hurry) });
  return { administrator: ADMINISTRATOR, apiToken: cluster.token };
};

const stop = (): void => {
  for (const host of hosts.values()) if (host.processes.get(world.root.pid) !== world.root) host.powerOff();
  for (const models of [sharedVolume.root.entries, guests, cephClusters]) models.clear();
  interceptor.restoreAll();
  if (state.cluster !== null) state.cluster.isClosed = true;
  state.cluster = null;
  record.violation = null;
};

const functions = {
  ...interceptor,
  install: (dashboard: ReadonlyMap<string, Buffer>) => void Object.assign(state, { dashboard }),
  start,
  stop,
  control: (name: keyof Controls, args: unknown[]) => Reflect.get(state.controls ?? {}, name)(...args),
};

/** Opens a connection from a new process on the replica's host. */
const open = (id: number, { replica, listener }: Target): void => {
  const send = (data: Traffic['data']): void => void outbox.push({ kind: 'traffic', id, data });
  const host = state.cluster?.hosts.find(({ number, isOn }) => number === replica && isOn);
  const client = host?.run(['/usr/bin/socat'], runForever);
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
  if (message.kind === 'connect') open(message.id, message.target);
  else if (message.kind === 'traffic') connections.get(message.id)?.(message.data);
  else calls.receive(message, functions);
};

const measureLagMs = (): number => realClock.now() - state.originMs - world.nowMs;

/** Runs the tasks that are due by the real clock, or those of the next step in a hurry. */
const catchUp = async (): Promise<void> => {
  let isLevel = false;
  const finish = (): void => {
    isLevel = true;
  };
  schedule(state.hurryCount > 0 ? MAX_STEP_MS : Math.min(MAX_STEP_MS, Math.max(0, measureLagMs())), finish, world.root);
  await runTasks(() => isLevel);
  state.originMs += Math.min(0, measureLagMs());
  if (unmodeledCalls.size > 0) violate(`the simulator has no model of ${[...unmodeledCalls].join(', ')}`);
  unmodeledCalls.clear();
};

const onUnhandledError = (error: unknown): void => {
  if (world.current.exit === null) violate(`unhandled error in ${getCurrentProcess().name}: ${describe(error)}`);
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
  if (inbox.length === 0 && state.hurryCount === 0 && measureLagMs() < MAX_STEP_MS)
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
