// Runs one real etcd member for tests. `start-test-etcd.ts` and `test-cluster.ts` build on this file.

import { join } from 'node:path';
import { silentLogger } from '@quorate/kit/logger';
import type { EtcdClient, EtcdFlags, EtcdProcess } from '../api';
import { createEtcdClient } from '../client';
import { startEtcdProcess } from '../process';
import { waitReady } from '../ready';
import { readEtcdVersion } from '../version';
import { findEtcdTool, testPath } from './etcd-binary';
import { freePorts } from './free-port';
import { createTestCerts, type TestCerts } from './test-certs';

export const TEST_CN = 'etcd-test';

export type TestMember = {
  readonly flags: EtcdFlags;
  readonly client: EtcdClient;
  /** Creates another client, for this member or for a proxy in front of it. The caller must close the client. */
  readonly connect: (url?: string) => EtcdClient;
  /** Switches to the etcd binary in this directory for subsequent starts. */
  readonly use: (directory: string) => Promise<void>;
  /** The etcd version that the next start will run. */
  readonly version: () => string;
  /** Starts etcd without waiting for it to serve. */
  readonly spawn: () => Promise<EtcdProcess>;
  /** Starts etcd and waits until it serves. */
  readonly start: () => Promise<void>;
  /** Sends SIGTERM and waits for the exit. */
  readonly halt: () => Promise<void>;
  /** Kills the process and waits for the exit. */
  readonly kill: () => Promise<void>;
  /** The running (or last) process. */
  readonly process: () => EtcdProcess;
};

export type TestMemberOptions = {
  readonly directory: string;
  readonly name: string;
  readonly address: string;
  readonly certs: TestCerts;
  /** Overrides the default flags, which describe a single-member cluster. */
  readonly flags?: (defaults: EtcdFlags) => Partial<EtcdFlags>;
};

/** Creates a certificate in `directory` for members on the given addresses. */
export const testCerts = (directory: string, addresses: readonly string[]): TestCerts =>
  createTestCerts(directory, { commonName: TEST_CN, addresses });

/** Creates a member with TLS and free ports, without starting it. */
export const createTestMember = async (options: TestMemberOptions): Promise<TestMember> => {
  const flags = await testFlags(options);
  const { certs } = options;
  const connect = (url = flags.clientUrl) =>
    createEtcdClient({ url, caPem: certs.caPem, certPem: certs.certPem, keyPem: certs.keyPem });
  const client = connect();
  const signal = new AbortController().signal;
  let process: EtcdProcess | null = null;
  let binaryOverride: Partial<EtcdFlags> = {};
  const running = (): EtcdProcess => {
    if (process === null) throw new Error(`${flags.name} was not started`);
    return process;
  };
  const spawn = async () => {
    process = await startEtcdProcess({
      flags: { ...flags, ...binaryOverride },
      path: testPath(),
      logger: silentLogger,
      signal,
    });
    return process;
  };
  return {
    flags,
    client,
    connect,
    use: async (directory) => {
      const binary = join(directory, 'etcd');
      binaryOverride = { binary, version: await cachedVersion(binary) };
    },
    version: () => binaryOverride.version ?? flags.version,
    spawn,
    start: async () => {
      await waitReady({ process: await spawn(), client, signal, timeoutMs: 20_000 });
    },
    halt: async () => void (await process?.stop()),
    kill: async () => void (await process?.stop({ graceMs: 0 })),
    process: running,
  };
};

const versions = new Map<string, Promise<string>>();
/** Returns a binary's version, which is cached per binary. */
const cachedVersion = (binary: string): Promise<string> => {
  const version = versions.get(binary) ?? readEtcdVersion(binary).then(({ text }) => text);
  versions.set(binary, version);
  return version;
};

const testFlags = async ({ directory, name, address, certs, flags }: TestMemberOptions): Promise<EtcdFlags> => {
  const [peerPort, clientPort] = await freePorts(address, 2);
  const peerUrl = `https://${address}:${peerPort}`;
  const files = { certFile: certs.certFile, keyFile: certs.keyFile, caFile: certs.caFile };
  const binary = findEtcdTool('etcd');
  const defaults: EtcdFlags = {
    binary,
    version: await cachedVersion(binary),
    name,
    dataDir: join(directory, name),
    peerUrl,
    listenPeerUrl: peerUrl,
    clientUrl: `https://${address}:${clientPort}`,
    httpSocket: join(directory, `${name}.sock`),
    initialCluster: `${name}=${peerUrl}`,
    initialClusterState: 'new',
    clusterToken: 'test',
    heartbeatMs: 50,
    electionMs: 500,
    quotaBackendBytes: 64 * 1024 * 1024,
    peer: { ...files, allowedCn: TEST_CN },
    client: files,
  };
  return { ...defaults, ...flags?.(defaults) };
};
