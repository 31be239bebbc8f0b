import { formatInvitation } from '@quorate/core/join/invitation';
import { formatJoinToken } from '@quorate/core/join/token';
import { describe, expect, it } from 'vitest';
import { cloudInitOf } from './cloud-init';

const plaintext = formatJoinToken({ id: 'aaaaaaaaaa', secret: new Uint8Array(32) });
const caFingerprint = `sha256:${'ab'.repeat(32)}`;
const replicaUrls = ['https://10.0.0.10:8443', 'https://10.0.0.11:8443'];
const issued = (clusterToken?: string) => ({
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

describe('the cloud-init snippet', () => {
  it('keeps the secret in a file that only root reads, and off every command line', () => {
    const text = cloudInitOf(issued());
    expect(text.startsWith('#cloud-config\n')).toBe(true);
    expect(text).toContain("permissions: '0600'");
    expect(text.split(plaintext)).toHaveLength(2);
    expect(text.slice(text.indexOf('runcmd'))).not.toContain('qrt_');
    expect(text).toContain('--cp-url https://10.0.0.10:8443,https://10.0.0.11:8443');
    expect(text).not.toContain('cluster_token=');
  });

  it('names the cluster token where it is not the default, as one word', () => {
    expect(cloudInitOf(issued('my-cluster'))).toContain('--set etcd.cluster_token=my-cluster');
    expect(cloudInitOf(issued("it's mine"))).toContain("--set 'etcd.cluster_token=it'\\''s mine'");
  });
});
