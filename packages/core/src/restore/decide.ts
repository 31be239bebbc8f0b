/** What a replica does about an operation that it has not finished, from what the others say of it. Pure. */
import { isCommitted, type RestorePhase } from './operation';

/** What one other replica said: how far it is, `unknown` when it has no record of this operation, `silent` when it does not answer. */
export type Heard = { readonly name: string; readonly says: RestorePhase | 'unknown' | 'silent' };

export type OwnSide = { readonly name: string; readonly phase: RestorePhase; readonly coordinator: string };

/**
 * `commit`: go forward; `abort`: go back; `wait`: the one that decides is at it; `ask`: it may be gone, or is this one after a crash, so the register in
 * etcd tells; it is closed at once unless the other `mayComeBack`. `alone`: the others serve what this one cannot.
 */
export type Decision =
  | { readonly act: 'commit' | 'abort' | 'wait' | 'alone'; readonly reason: string }
  | { readonly act: 'ask'; readonly reason: string; readonly mayComeBack: boolean };

/**
 * One committed replica is enough to go forward, since only the decision in etcd lets one commit; one that gave up before is enough to go back, since that
 * one was needed. What was decided is taken back by all when a majority can never serve it: etcd does not run with it there, or an operator gave it up
 * while nothing could be asked of etcd. Nobody has served it then.
 */
export const decideRestore = (own: OwnSide, others: readonly Heard[]): Decision => {
  const forward = others.find(({ says }) => says !== 'unknown' && says !== 'silent' && isCommitted(says));
  if (isCommitted(own.phase) || forward !== undefined) return decideDecided(own, others, forward);
  const first = others.find(hasGivenUp);
  if (first !== undefined) return { act: 'abort', reason: `${first.name} aborted the restore` };
  if (own.name === own.coordinator)
    return { act: 'ask', reason: 'the restore was interrupted before it was committed', mayComeBack: false };
  const says = others.find(({ name }) => name === own.coordinator)?.says ?? 'silent';
  if (says === 'unknown')
    return { act: 'ask', reason: `${own.coordinator} has no record of the restore`, mayComeBack: false };
  if (says === 'silent')
    return {
      act: 'ask',
      reason: `${own.coordinator} is unreachable and had not committed the restore`,
      mayComeBack: true,
    };
  return { act: 'wait', reason: `${own.coordinator} has not committed the restore yet` };
};

const decideDecided = (own: OwnSide, others: readonly Heard[], forward: Heard | undefined): Decision => {
  const served = others.find(({ says }) => says === 'done');
  const hasFailed = own.phase === 'failed';
  if (served !== undefined)
    return { act: hasFailed ? 'alone' : 'commit', reason: `${served.name} is already serving the restored data` };
  const voters = others.length + 1;
  const out = others.filter((one) => one.says === 'failed' || hasGivenUp(one));
  const left = voters - out.length - (hasFailed ? 1 : 0);
  if (left * 2 > voters)
    return {
      act: hasFailed ? 'wait' : 'commit',
      reason:
        forward === undefined ? 'the restore was committed' : `${forward.name} reports that the restore was committed`,
    };
  const why = out.map(
    ({ name, says }) =>
      `${name} ${says === 'failed' ? 'failed to start with the restored data' : 'aborted the restore'}`,
  );
  return {
    act: 'abort',
    reason: [...(hasFailed ? [`${own.name} failed to start with the restored data`] : []), ...why].join(', '),
  };
};

const hasGivenUp = ({ says }: Heard): boolean => says === 'aborted' || says === 'returning';
