import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import { shellQuote } from '@quorate/core/text/shell-quote';

const TOKEN_FILE = '/etc/quorate/cluster-join-token';
/** The number of checksum characters at the end of an invitation. See `@quorate/core/join/checksum`. */
const CHECKSUM_LENGTH = 4;

type IssuedToken = Pick<CreateJoinTokenOutput, 'plaintext' | 'invitation' | 'caFingerprint' | 'replicaUrls'>;

/**
 * Builds cloud-init user-data that joins a host to the cluster. The host's image must have Quorate installed.
 *
 * The token is written to a file that only root can read and that is deleted after use, so the token never appears on a
 * command line.
 */
export const buildCloudInit = (issued: IssuedToken): string => {
  const clusterToken = readClusterToken(issued.invitation);
  const command = [
    'quorated join',
    `--cp-url ${shellQuote(issued.replicaUrls.join(','))}`,
    `--token-path ${TOKEN_FILE}`,
    `--ca-fingerprint ${shellQuote(issued.caFingerprint)}`,
    ...(clusterToken === null ? [] : [`--set ${shellQuote(`etcd.cluster_token=${clusterToken}`)}`]),
    '--name "$(hostname)" --no-restart',
    '&& systemctl enable quorated && systemctl restart quorated',
  ].join(' \\\n      ');
  return `#cloud-config
write_files:
  - path: ${TOKEN_FILE}
    owner: root:root
    permissions: '0600'
    content: ${issued.plaintext}
runcmd:
  - |
    ${command}
`;
};

/**
 * Returns the `etcd.cluster_token` in an invitation, or null if the cluster uses the default. The invitation comes from
 * this cluster, so its checksum is not verified.
 */
const readClusterToken = (invitation: string): string | null => {
  try {
    const body = invitation.slice('qri_'.length, -CHECKSUM_LENGTH).replaceAll('-', '+').replaceAll('_', '/');
    const text = new TextDecoder().decode(Uint8Array.from(atob(body), (letter) => letter.charCodeAt(0)));
    const { clusterToken } = JSON.parse(text) as { clusterToken?: unknown };
    return typeof clusterToken === 'string' ? clusterToken : null;
  } catch {
    return null;
  }
};
