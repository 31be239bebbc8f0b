// The error codes for joining a cluster and adopting a host. They are part of the error table in `codes.ts`.
import { advice, shellCommand, step } from '../steps/advice';
import type { ErrorDefinition } from './error-definition';

export const joinErrors = {
  JOIN_TOKEN_INVALID: {
    http: 401,
    trpc: 'UNAUTHORIZED',
    exit: 77,
    remedy: advice`Create a new join token with ${step('add-host')}.`,
  },
  JOIN_TOKEN_EXHAUSTED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 77,
    remedy: advice`The join token has reached its usage limit. Create a new token with ${step('add-host')}.`,
  },
  JOIN_FINGERPRINT_MISMATCH: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy:
      'The responding host belongs to a different cluster, or the connection is being intercepted. Compare the fingerprint with the output of "quorated ca fingerprint" on a host of the cluster.',
  },
  JOIN_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'Check that the address points to the cluster port (8443 by default) and that no firewall blocks it.',
  },
  JOIN_CHECK_FAILED: {
    http: 412,
    trpc: 'PRECONDITION_FAILED',
    exit: 75,
    remedy: 'Fix the failed preflight checks and run the same command again. The join token is still valid.',
  },
  JOIN_NAME_TAKEN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: advice`Choose a different --name, or remove the old member with ${step('remove-member', null, '<id>')}.`,
  },
  JOIN_PEER_URL_TAKEN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: advice`Set a different etcd.peer_url, or remove the old member with ${step('remove-member', null, '<id>')}.`,
  },
  JOIN_CLUSTER_TOKEN_MISMATCH: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 78,
    remedy: 'Set etcd.cluster_token to the value that the cluster uses.',
  },
  JOIN_VERSION_INCOMPATIBLE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 78,
    remedy: 'Install Quorate and etcd versions on this host that are compatible with the cluster.',
  },
  JOIN_CERTIFICATE_DATES: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: `A cluster certificate has expired or is not valid yet. If it is the CA certificate, run ${shellCommand('cluster rotate --ca')} on a host of the cluster, then join again.`,
  },
  JOIN_CLOCK_SKEW: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Synchronize the clock of this host with NTP, then run the same command again.',
  },
  JOIN_QUEUED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Another host is joining, so this join is queued. The join token is still valid.',
  },
  JOIN_NOT_ACTIVE: {
    http: 410,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'The join was rolled back. Run the same command again.',
  },
  JOIN_TIMEOUT: { http: 504, trpc: 'TIMEOUT', exit: 75, remedy: 'Run the same command again to resume the join.' },
  JOIN_ROLLED_BACK: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Fix the reported problem and run the same command again.',
  },
  JOIN_UNFINISHED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 73,
    remedy: 'Resume the earlier join with the same --name and cluster, or use --force to roll it back and start over.',
  },
  JOIN_LOCAL_DATA: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 73,
    remedy:
      'Check that you are on the right host, because its cluster is in use. Use --force to move its data to the set-aside directory and join anyway.',
  },
  HOST_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy:
      'Check that quorated is running on that host, that the address points to its public listener (port 8080 by default), and that no firewall blocks it.',
  },
  HOST_FINGERPRINT_MISMATCH: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 77,
    remedy:
      'Run "quorated ca fingerprint" on the target host and compare the fingerprints. The credential was not sent.',
  },
  HOST_CREDENTIAL_REFUSED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 77,
    remedy: 'Use an administrator token issued by the target host, not by this cluster.',
  },
  HOST_REFUSED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy:
      'Fix the problem that the host reported, then retry. The host was not changed, and no join token remains active.',
  },
} as const satisfies Record<string, ErrorDefinition>;
