import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { EtcdClient, EtcdFlags } from '../api';
import { createTestMember, testCerts } from './test-member';

export type TestEtcd = {
  readonly client: EtcdClient;
  readonly flags: EtcdFlags;
  /** Creates another client, for this etcd or for a proxy in front of it. The caller must close the client. */
  readonly connect: (url?: string) => EtcdClient;
  /** Deletes every key. */
  readonly clear: () => Promise<void>;
  /** Returns the PID of the running etcd. */
  readonly pid: () => number;
  /** Stops etcd, closes the client and removes the data. Idempotent. */
  readonly stop: () => Promise<void>;
  /** Sends SIGKILL and keeps the data. */
  readonly kill: () => void;
  /** Restarts etcd with the same data and ports, and resolves when it is ready. */
  readonly restart: () => Promise<void>;
};

/**
 * A single member waits up to one election timeout before it becomes the leader, and a short timeout is safe for it.
 */
const SINGLE_MEMBER_TIMERS = { heartbeatMs: 20, electionMs: 100 };

/** Starts a real single-member etcd with mutual TLS on free ports, for integration tests. Stop it in `afterAll`. */
export const startTestEtcd = async (
  options: { readonly address?: string; readonly flags?: Partial<EtcdFlags> } = {},
): Promise<TestEtcd> => {
  const { address = '127.0.0.1' } = options;
  const directory = await mkdtemp(join(tmpdir(), 'quorate-etcd-'));
  const member = await createTestMember({
    directory,
    name: 'test',
    address,
    certs: testCerts(directory, [address]),
    flags: () => ({ ...SINGLE_MEMBER_TIMERS, ...options.flags }),
  });
  const stop = async () => {
    member.client.close();
    await member.kill();
    await rm(directory, { recursive: true, force: true });
  };
  try {
    await member.start();
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    client: member.client,
    flags: member.flags,
    connect: member.connect,
    clear: async () =>
      void (await member.client.txn({ compares: [], then: [{ kind: 'delete', key: '\0', through: '\u{10ffff}' }] })),
    pid: () => member.process().pid,
    stop,
    kill: () => process.kill(member.process().pid, 'SIGKILL'),
    restart: async () => {
      await member.halt();
      await member.start();
    },
  };
};
