/** The condition `Enforced` of security groups, overlay networks and load balancers. */
import type { Condition } from '../resources/metadata';
import { pluralize } from '../text/format';
import type { EnforcementProblem } from './network-report';

export const ENFORCED = 'Enforced';
/** The reason while a node is receiving or applying a change, and nothing has failed. */
export const PENDING = { reason: 'Pending', message: 'has not applied the latest change yet' } as const;
/** The reason while the cluster is on hold, and nodes keep their network state. */
export const RESTORE_PENDING = 'RestorePending';
const MAX_NAMED_NODES = 10;
const MAX_REASONS = 4;

/** A node that does not enforce the current rules. Null stands for all nodes, and `message` is then a sentence. */
export type Lag = Pick<EnforcementProblem, 'reason' | 'message'> & { readonly node: string | null };

/** Returns the condition for the nodes that lag. A lasting problem takes precedence over a pending change. */
export const toEnforcedCondition = (lags: readonly Lag[]): Omit<Condition, 'since'> => {
  const isPending = ({ reason }: Lag) => Number(reason === PENDING.reason);
  const sorted = [...lags].sort((a, b) => isPending(a) - isPending(b) || (a.node ?? '').localeCompare(b.node ?? ''));
  if (sorted[0] === undefined) return { type: ENFORCED, status: 'true', reason: 'Applied', message: '' };
  const sentences = [...new Set(sorted.map(({ reason }) => reason))].slice(0, MAX_REASONS).map((reason) => {
    const same = sorted.filter((lag) => lag.reason === reason);
    const [first, ...others] = new Set(same.map(({ node }) => node));
    if (first === null) return same[0]?.message;
    const named = others.slice(0, MAX_NAMED_NODES - 1);
    const rest = others.length > named.length ? ` and ${pluralize(others.length - named.length, 'more host')}` : '';
    return `Host ${first} ${same[0]?.message}.${named.length > 0 ? ` The same applies to ${named.join(', ')}${rest}.` : ''}`;
  });
  return { type: ENFORCED, status: 'false', reason: sorted[0].reason, message: sentences.join(' ') };
};

/** Returns why a resource's rules are not enforced on every node, or null if they are. */
export const getEnforcementWarning = ({ conditions }: { readonly conditions: readonly Condition[] }): string | null => {
  const condition = conditions.find(({ type }) => type === ENFORCED);
  return condition?.status === 'false' ? `The rules are not enforced everywhere. ${condition.message}` : null;
};
