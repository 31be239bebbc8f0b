// Formats contexts (saved cluster connections) for `quorate config`. API tokens are never included.

import { formatTime } from '@quorate/core/text/format';
import type { Contexts } from '../context/contexts';
import { formatTimeUntil } from './format';
import { formatKeyValues, formatTable } from './table';

/** A context without its API token. This is also the format of the JSON output. */
type RedactedContext = {
  readonly name: string;
  readonly isCurrent: boolean;
  readonly endpoints: readonly string[];
  /** The URLs of additional replicas that the client has discovered. */
  readonly known: readonly string[];
  readonly caFingerprint: string | null;
  readonly caFile: string | null;
  readonly project?: string | undefined;
  /** The signed-in user, or null if the context is signed out. */
  readonly user: {
    readonly name: string;
    readonly role: string;
    readonly tokenId: string | null;
    readonly expiresAt: string | null;
  } | null;
};

/** Returns all contexts, sorted by name and without their API tokens. */
export const describeContexts = ({ current, contexts }: Contexts): RedactedContext[] =>
  Object.entries(contexts)
    .sort(([a], [b]) => a.localeCompare(b))
    .map(([name, { credential, ...context }]) => ({
      name,
      isCurrent: name === current,
      ...context,
      user:
        credential === null
          ? null
          : {
              name: credential.name,
              role: credential.role,
              tokenId: credential.tokenId,
              expiresAt: credential.expiresAt,
            },
    }));

export const formatContexts = (contexts: readonly RedactedContext[], nowMs: number): string =>
  contexts.length === 0
    ? 'No contexts found. Create one with "quorate login --endpoint https://HOST:8080".\n'
    : formatTable<RedactedContext>(
        [
          { title: 'NAME', cell: ({ name, isCurrent }) => `${name}${isCurrent ? ' (current)' : ''}` },
          { title: 'USER', cell: formatUser },
          { title: 'TOKEN EXPIRES', cell: (context) => formatExpiry(context, nowMs) },
          { title: 'ENDPOINTS', cell: ({ endpoints }) => endpoints.join(', ') },
        ],
        contexts,
      );

export const formatContext = (context: RedactedContext, nowMs: number): string =>
  formatKeyValues([
    ['name', `${context.name}${context.isCurrent ? ' (current)' : ''}`],
    ['endpoints', context.endpoints.join(', ')],
    ['discovered', context.known.length === 0 ? null : context.known.join(', ')],
    ['cluster CA', context.caFingerprint ?? context.caFile ?? 'system trust store'],
    ['user', formatUser(context)],
    ['project', context.project ?? null],
    ['token expires', context.user === null ? null : formatExpiry(context, nowMs)],
  ]);

const formatUser = ({ user }: RedactedContext): string =>
  user === null ? '(signed out)' : `${user.name} (${user.role})`;

const formatExpiry = ({ user }: RedactedContext, nowMs: number): string => {
  if (user === null) return '';
  return user.expiresAt === null
    ? 'unknown'
    : `${formatTimeUntil(user.expiresAt, nowMs)} (${formatTime(user.expiresAt)})`;
};
