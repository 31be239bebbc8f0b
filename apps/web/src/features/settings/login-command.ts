import { shellQuote } from '@quorate/core/text/shell-quote';

type Login = {
  /** The public URLs of the replicas. Null stands for a replica whose URL is not known. */
  readonly publicUrls: readonly (string | null)[];
  /** The URL through which the browser reaches the cluster. */
  readonly servingUrl: string;
  /** The fingerprint to pin, or null if the system's CAs verify the replicas. */
  readonly caFingerprint: string | null;
  /** The username, or null to sign in with an API token. */
  readonly user: string | null;
};

/**
 * Returns the `quorate login` command for a POSIX shell. It contains no secret. If the browser uses an address that no
 * replica announces, such as that of a proxy, the command uses only that address.
 */
export const buildLoginCommand = ({ publicUrls, servingUrl, caFingerprint, user }: Login): string => {
  const replicas = publicUrls.filter((url) => url !== null);
  const endpoints = replicas.includes(servingUrl) ? [...new Set([servingUrl, ...replicas])] : [servingUrl];
  const isPinned = caFingerprint !== null && servingUrl.startsWith('https:');
  const options = ['--endpoint', endpoints.join(','), ...(isPinned ? ['--ca-fingerprint', caFingerprint] : [])];
  const credential = user === null ? ['--token-file', 'FILE'] : ['--user', user];
  return ['quorate', 'login', ...options, ...credential].map(shellQuote).join(' ');
};
