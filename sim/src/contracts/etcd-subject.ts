/** Starts the cluster of `etcd.ts` with the product's own code, from real programs or from their models. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { EtcdFlags, EtcdProcess } from '@quorate/etcd/api';
import { createEtcdClient } from '@quorate/etcd/client';
import { startEtcdProcess } from '@quorate/etcd/process';
import { waitReady } from '@quorate/etcd/ready';
import { readEtcdVersion } from '@quorate/etcd/version';
import { silentLogger } from '@quorate/kit/logger';
import { createCertificates } from './certificates';

type SubjectOptions = {
  /** An empty directory. */
  readonly directory: string;
  readonly binaries: { readonly etcd: string; readonly etcdutl: string; readonly path: string };
  /** Eight free ports on the loopback address. */
  readonly ports: readonly number[];
};

export type EtcdSubject = Awaited<ReturnType<typeof startEtcdSubject>>;

const RETRY_EVERY_MS = 100;
const TIMEOUT_MS = 60_000;

/** Repeats a function until it does not throw, and returns its result. */
export const eventually = async <T>(run: () => Promise<T>): Promise<T> => {
  for (const startedAtMs = performance.now(); ; await delay(RETRY_EVERY_MS))
    try {
      return await run();
    } catch (error) {
      if (performance.now() - startedAtMs > TIMEOUT_MS) throw error;
    }
};

export const startEtcdSubject = async ({ directory, binaries, ports }: SubjectOptions) => {
  const { signal } = new AbortController();
  const { path } = binaries;
  const pems = await createCertificates('member');
  const toFile = async (name: keyof typeof pems): Promise<string> => {
    await writeFile(join(directory, name), pems[name]);
    return join(directory, name);
  };
  const files = { caFile: await toFile('caPem'), certFile: await toFile('certPem'), keyFile: await toFile('keyPem') };
  const { text: version } = await readEtcdVersion(binaries.etcd);
  const toUrl = (index: number): string => `https://127.0.0.1:${ports[index]}`;
  const createMember = (index: number, count: number) => {
    const name = `m${index}`;
    const flags: EtcdFlags = {
      ...{ binary: binaries.etcd, version, name, dataDir: join(directory, name) },
      ...{ peerUrl: toUrl(index), listenPeerUrl: toUrl(index), clientUrl: toUrl(index + 4) },
      initialCluster: Array.from({ length: count }, (_, other) => `m${other}=${toUrl(other)}`).join(),
      initialClusterState: count === 3 ? 'new' : 'existing',
      ...{ clusterToken: 'contract', heartbeatMs: 100, electionMs: 1_000, quotaBackendBytes: 2 ** 28 },
      ...{ initialCorruptCheck: false, peer: { ...files, allowedCn: 'member' }, client: files },
    };
    const member = { url: flags.clientUrl, ...pems };
    const client = createEtcdClient(member);
    let process: EtcdProcess | undefined;
    const start = async (): Promise<EtcdProcess> => {
      process = await startEtcdProcess({ flags, path, logger: silentLogger, signal });
      await waitReady({ process, client, signal, timeoutMs: TIMEOUT_MS });
      return process;
    };
    const kill = async (): Promise<void> => {
      const isRunning = process !== undefined && (await Promise.race([process.exited, 'running'])) === 'running';
      if (isRunning && process !== undefined) globalThis.process.kill(process.pid, 'SIGKILL');
      await process?.exited;
    };
    return { ...flags, member, client, start, kill };
  };
  const first = createMember(0, 3);
  const members = [first, createMember(1, 3), createMember(2, 3)];
  const joiner = createMember(3, 4);
  const findRoles = () =>
    eventually(async () => {
      const statuses = await Promise.all(members.map(({ client }) => client.status()));
      const leader =
        members[statuses.findIndex(({ memberId }) => statuses.every(({ leaderId }) => leaderId === memberId))];
      const [follower, other] = members.filter((member) => member !== leader);
      if (leader === undefined || follower === undefined || other === undefined) throw new Error('there is no leader');
      return { leader, follower, other };
    });
  await Promise.all(members.map(({ start }) => start()));
  return {
    directory,
    client: first.client,
    member: first.member,
    tools: { etcd: { binary: binaries.etcd, path }, etcdutl: { binary: binaries.etcdutl, path } },
    findRoles,
    joiner,
    stop: async (): Promise<void> => {
      for (const { client, kill } of [...members, joiner]) await kill().then(client.close);
    },
  };
};
