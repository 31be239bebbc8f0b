import { formatInvitation } from '@quorate/core/join/invitation';
import { formatJoinToken } from '@quorate/core/join/token';
import { describe, expect, it } from 'vitest';
import { buildCloudInit } from './cloud-init';

const plaintext = formatJoinToken({ id: 'aaaaaaaaaa', secret: new Uint8Array(32) });
const caFingerprint = `sha256:${'ab'.repeat(32)}`;
const replicaUrls = ['https://10.0.0.10:8443', 'https://10.0.0.11:8443'];
const createIssuedToken = (clusterToken?: string) => ({
  plaintext,
  caFingerprint,
  replicaUrls,
  invitation: formatInvitation({
    token: plaintext,
    urls: replicaUrls,
    caFingerprint,
    ...(clusterToken === undefined ? {} : { clusterToken }),
  }),
});

describe('buildCloudInit', () => {
  it('stores the token in a file that only root can read, and never on a command line', () => {
    const text = buildCloudInit(createIssuedToken());
    expect(text.startsWith('#cloud-config\n')).toBe(true);
    expect(text).toContain("permissions: '0600'");
    expect(text.split(plaintext)).toHaveLength(2);
    expect(text.slice(text.indexOf('runcmd'))).not.toContain('qrt_');
    expect(text).toContain('--cp-url https://10.0.0.10:8443,https://10.0.0.11:8443');
    expect(text).not.toContain('cluster_token=');
  });

  it('passes a non-default cluster token as one quoted shell argument', () => {
    expect(buildCloudInit(createIssuedToken('my-cluster'))).toContain('--set etcd.cluster_token=my-cluster');
    expect(buildCloudInit(createIssuedToken("it's mine"))).toContain("--set 'etcd.cluster_token=it'\\''s mine'");
  });
});
