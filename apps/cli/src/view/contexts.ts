import { formatTime } from '@quorate/core/text/format';
import type { Contexts } from '../context/contexts';
import { pairs, table } from './table';
import { until } from './words';

/** A context without its secret. */
type ShownContext = {
  readonly name: string;
  readonly isCurrent: boolean;
  readonly endpoints: readonly string[];
  readonly known: readonly string[];
  readonly caFingerprint: string | null;
  readonly caFile: string | null;
  /** Null: signed out. */
  readonly user: {
    readonly name: string;
    readonly role: string;
    readonly tokenId: string | null;
    readonly expiresAt: string | null;
  } | null;
};

/** All contexts, by name, without their tokens. */
export const describeContexts = ({ current, contexts }: Contexts): ShownContext[] =>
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

/** One line per context. */
export const contextsView = (contexts: readonly ShownContext[], nowMs: number): string =>
  contexts.length === 0
    ? 'No contexts found. Create one with "quorate login --endpoint https://HOST:8080".\n'
    : table<ShownContext>(
        [
          { title: 'NAME', cell: ({ name, isCurrent }) => `${name}${isCurrent ? ' (current)' : ''}` },
          { title: 'USER', cell: userText },
          { title: 'TOKEN EXPIRES', cell: (context) => expiryText(context, nowMs) },
          { title: 'ENDPOINTS', cell: ({ endpoints }) => endpoints.join(', ') },
        ],
        contexts,
      );

/** All of one context but its token. */
export const contextView = (context: ShownContext, nowMs: number): string =>
  pairs([
    ['name', `${context.name}${context.isCurrent ? ' (current)' : ''}`],
    ['endpoints', context.endpoints.join(', ')],
    ['discovered', context.known.length === 0 ? null : context.known.join(', ')],
    ['cluster CA', context.caFingerprint ?? context.caFile ?? 'system trust store'],
    ['user', userText(context)],
    ['token expires', context.user === null ? null : expiryText(context, nowMs)],
  ]);

const userText = ({ user }: ShownContext): string => (user === null ? '(signed out)' : `${user.name} (${user.role})`);

const expiryText = ({ user }: ShownContext, nowMs: number): string => {
  if (user === null) return '';
  return user.expiresAt === null ? 'unknown' : `${until(user.expiresAt, nowMs)} (${formatTime(user.expiresAt)})`;
};
