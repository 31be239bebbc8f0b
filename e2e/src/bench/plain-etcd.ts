/**
 * Runs a plain etcd cluster with default timers, for comparison with Quorate in benchmarks. Writes use etcd's JSON
 * gateway over keep-alive connections.
 */
import { rmSync } from 'node:fs';
import { Agent } from 'node:http';
import path from 'node:path';
import { FIRST_HOST, replicaAddress } from '../harness/addresses';
import { parseJsonBody, sendHttpRequest } from '../harness/http';
import { childEnv } from '../harness/paths';
import { type Child, createProcessGroup, type ProcessGroup } from '../harness/processes';
import { waitFor } from '../harness/wait-for';
import type { WriteEndpoint } from './write-endpoint';

const BLOCK = 41;
const KEY = Buffer.from('bench').toString('base64');
/** A value of the size of a join token record. */
const VALUE = Buffer.alloc(400, 'x').toString('base64');

export type PlainEtcd = {
  readonly endpoints: readonly WriteEndpoint[];
  readonly pids: () => readonly number[];
  readonly close: () => Promise<void>;
};
/** By default, the cluster has three members and uses the etcd that `npm run setup` selected. */
type Options = {
  readonly dir: string;
  readonly wholeLoopback: boolean;
  readonly count?: number;
  readonly env?: NodeJS.ProcessEnv;
};

/** Starts a new cluster in `options.dir`, and resolves when every member accepts writes. */
export const startPlainEtcd = async ({ count = 3, env = childEnv(), ...options }: Options): Promise<PlainEtcd> => {
  rmSync(options.dir, { recursive: true, force: true });
  const group = createProcessGroup();
  const members = Array.from({ length: count }, (_, index) => {
    const address = replicaAddress({ block: BLOCK, first: FIRST_HOST, wholeLoopback: options.wholeLoopback }, index);
    return {
      name: `m${index}`,
      dir: path.join(options.dir, `m${index}`),
      host: address.host,
      peerUrl: `http://${address.host}:${address.peerPort}`,
      clientPort: address.clientPort,
    };
  });
  const initialCluster = members.map((member) => `${member.name}=${member.peerUrl}`).join(',');
  const endpoints = members.map((member) => createEtcdEndpoint(group, { ...member, initialCluster, env }));
  for (const endpoint of endpoints) endpoint.start();
  await waitFor(async () => (await Promise.all(endpoints.map((endpoint) => endpoint.write(1_000)))).every(Boolean), {
    timeoutMs: 20_000,
    everyMs: 10,
    description: 'plain etcd to accept writes',
  });
  return {
    endpoints,
    pids: () => endpoints.flatMap(({ pid }) => pid() ?? []),
    close: async () => {
      await group.killAll();
      rmSync(options.dir, { recursive: true, force: true });
    },
  };
};

type MemberSpec = {
  readonly name: string;
  readonly dir: string;
  readonly host: string;
  readonly peerUrl: string;
  readonly clientPort: number;
  readonly initialCluster: string;
  readonly env: NodeJS.ProcessEnv;
};

const createEtcdEndpoint = (
  group: ProcessGroup,
  spec: MemberSpec,
): WriteEndpoint & { readonly start: () => void; readonly pid: () => number | undefined } => {
  const target = { host: spec.host, port: spec.clientPort };
  const clientUrl = `http://${spec.host}:${spec.clientPort}`;
  const agent = new Agent({ keepAlive: true });
  const post = (route: string, body: unknown, timeoutMs: number) =>
    sendHttpRequest(target, { method: 'POST', path: route, body, timeoutMs, agent }).catch(() => null);
  let child: Child | null = null;
  const start = () => {
    const urls = [
      '--listen-peer-urls',
      spec.peerUrl,
      '--initial-advertise-peer-urls',
      spec.peerUrl,
      '--listen-client-urls',
      clientUrl,
      '--advertise-client-urls',
      clientUrl,
    ];
    const command = [
      'etcd',
      '--name',
      spec.name,
      '--data-dir',
      path.join(spec.dir, 'data'),
      ...urls,
      '--initial-cluster',
      spec.initialCluster,
    ];
    child = group.start({ command, env: spec.env, logFile: path.join(spec.dir, 'etcd.log'), deathSignal: 'SIGKILL' });
  };
  const write = async (timeoutMs: number) =>
    (await post('/v3/kv/put', { key: KEY, value: VALUE }, timeoutMs))?.status === 200;
  return {
    name: spec.name,
    start,
    pid: () => child?.pid,
    write,
    isLeader: async () => {
      const response = await post('/v3/maintenance/status', {}, 1_000);
      const status = (response ? parseJsonBody(response) : null) as {
        header?: { member_id?: string };
        leader?: string;
      } | null;
      return status?.leader !== undefined && status.leader === status.header?.member_id;
    },
    kill: async () => {
      child?.signal('SIGKILL');
      await child?.exited;
    },
    restart: async () => {
      start();
      await waitFor(() => write(1_000), { timeoutMs: 20_000, description: `${spec.name} to accept writes again` });
    },
  };
};
