import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf, type LeafRequest } from '@quorate/pki/leaf';
import type { ClusterCa, KeyAndCert, LeafSubject } from '@quorate/pki/types';

export type TestPki = {
  readonly ca: ClusterCa;
  /** Issues a leaf certificate. The default is a replica certificate for n2 in generation 1. */
  readonly leaf: (overrides?: Partial<LeafRequest>) => Promise<KeyAndCert>;
  /** Issues a server certificate for 127.0.23.1. `certPem` contains the leaf followed by the CA. */
  readonly server: () => Promise<KeyAndCert>;
};

/** Creates a cluster CA that issues certificates for tests. */
export const createTestPki = async (): Promise<TestPki> => {
  const ca = await createClusterCa({ now: Date.now });
  const subject: LeafSubject = {
    kind: 'replica',
    clusterId: ca.clusterId,
    generation: 1,
    memberName: 'n2',
    hosts: ['127.0.23.1'],
  };
  const leaf = (overrides: Partial<LeafRequest> = {}) => createLeaf(ca, { ...subject, ...overrides });
  const server = async (): Promise<KeyAndCert> => {
    const { certPem, keyPem } = await leaf({ kind: 'server', memberName: 'n1' });
    return { certPem: `${certPem}\n${ca.certPem}`, keyPem };
  };
  return { ca, leaf, server };
};
