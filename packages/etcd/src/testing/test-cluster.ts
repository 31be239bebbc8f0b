import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { EtcdFlags } from '../api';
import { createTestMember, type TestMember, testCerts } from './test-member';

export type TestCluster = {
  readonly members: readonly TestMember[];
  /**
   * Creates, but does not start, a member with the flags to join the cluster after it has been added. `present` lists
   * the current members and defaults to the initial ones.
   */
  readonly createJoiner: (name: string, address: string, present?: readonly TestMember[]) => Promise<TestMember>;
  /** Kills all members and removes their data. */
  readonly stop: () => Promise<void>;
};

/**
 * Starts a real etcd cluster with one member per address, named m0, m1 and so on. The certificate also covers the
 * `spare` addresses, for members that join later.
 */
export const startTestCluster = async (
  addresses: readonly string[],
  spare: readonly string[] = [],
  options: {
    /** The directory of the etcd binary. The default is the one from `npm run setup`. */ readonly etcd?: string;
  } = {},
): Promise<TestCluster> => {
  const directory = await mkdtemp(join(tmpdir(), 'quorate-etcd-'));
  const certs = testCerts(directory, [...addresses, ...spare]);
  const allMembers: TestMember[] = [];
  const member = async (name: string, address: string, flags: (defaults: EtcdFlags) => Partial<EtcdFlags>) => {
    const created = await createTestMember({ directory, name, address, certs, flags });
    allMembers.push(created);
    return created;
  };
  const stop = async () => {
    for (const { client } of allMembers) client.close();
    await Promise.all(allMembers.map(({ kill }) => kill()));
    await rm(directory, { recursive: true, force: true });
  };
  const initialCluster = (members: readonly { readonly flags: EtcdFlags }[]) =>
    members.map(({ flags }) => `${flags.name}=${flags.peerUrl}`).join(',');
  try {
    const drafts = await Promise.all(
      addresses.map((address, index) => createTestMember({ directory, name: `m${index}`, address, certs })),
    );
    for (const { client } of drafts) client.close();
    const members = await Promise.all(
      drafts.map(({ flags }, index) =>
        member(flags.name, addresses[index] ?? '', () => ({ ...flags, initialCluster: initialCluster(drafts) })),
      ),
    );
    if (options.etcd !== undefined) for (const { use } of members) await use(options.etcd);
    await Promise.all(members.map(({ start }) => start()));
    return {
      members,
      createJoiner: (name, address, present = members) =>
        member(name, address, (defaults) => ({
          initialClusterState: 'existing',
          initialCluster: initialCluster([...present, { flags: defaults }]),
        })),
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
};
