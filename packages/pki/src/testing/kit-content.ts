import type { RecoveryKitContent } from '@quorate/core/cluster-restore/recovery/kit';

/** The content of a recovery kit, with placeholders for the keys. */
export const kitContent: RecoveryKitContent = {
  v: 1,
  clusterId: '4f0c0a6f1d7a9b52',
  caFingerprint: 'sha256:aa',
  generation: 3,
  createdAt: '2026-11-21T03:02:11.402Z',
  createdBy: 'ada',
  clusterToken: 'quorate',
  caCert: '-----BEGIN CERTIFICATE-----\nx\n',
  caKey: '-----BEGIN PRIVATE KEY-----\nthe key of the CA\n',
  clusterKey: 'quorate-cluster-key-v1.x.y',
  backupIdentities: ['AGE-SECRET-KEY-1X'],
  formerCas: [],
  replicas: [{ name: 'n1', peerUrls: ['https://10.0.0.1:2380'], replicaUrl: 'https://10.0.0.1:8443', publicUrl: null }],
};
