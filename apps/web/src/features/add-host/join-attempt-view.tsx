import { CheckDetails, FinishedJoin, JoinInProgress } from '../../components/join-outcome';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { capitalizeSentence } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { Notice } from '../../ui/notice';
import { StatusLabel } from '../../ui/status-label';
import type { JoinAttempt } from './join-attempts';

/** Shows one host that used an invitation: the progress of its join, or the outcome and what to do next. */
export const JoinAttemptView = ({
  attempt,
  hasSteps,
}: {
  readonly attempt: JoinAttempt;
  readonly hasSteps: boolean;
}) => (
  <li aria-label={attempt.name} className="flex flex-col gap-3 rounded-lg border border-line p-3.5">
    <div className="flex flex-wrap items-center justify-between gap-x-4 gap-y-1">
      <h4 className="font-semibold wrap-anywhere">{attempt.name}</h4>
      <OutcomeMark attempt={attempt} />
    </div>
    {hasSteps && <JoinAttemptBody attempt={attempt} />}
    <p className="flex flex-wrap gap-x-3 text-xs text-faint">
      {attempt.join && <span className="font-mono wrap-anywhere">{attempt.join.peerUrl}</span>}
      {attempt.use && (
        <span>
          Used the invitation from {attempt.use.from} at <TimeText at={attempt.use.at} />
        </span>
      )}
    </p>
  </li>
);

/** The status label of a joining host, also announced to screen readers. */
export const OUTCOME_LABELS = {
  joining: 'Joining',
  member: 'Joined',
  rejected: 'Checks failed',
  failed: 'Join failed',
  removed: 'Removed',
} as const satisfies Record<JoinAttempt['outcome'], string>;

const OUTCOME_TONES = {
  joining: 'info',
  member: 'ok',
  rejected: 'critical',
  failed: 'critical',
  removed: 'neutral',
} as const;

const OutcomeMark = ({ attempt: { outcome } }: { readonly attempt: JoinAttempt }) => (
  <StatusLabel tone={OUTCOME_TONES[outcome]}>{OUTCOME_LABELS[outcome]}</StatusLabel>
);

const JoinAttemptBody = ({ attempt: { name, outcome, join, error } }: { readonly attempt: JoinAttempt }) => {
  switch (outcome) {
    case 'joining':
      return join && <JoinInProgress join={join} />;
    case 'member':
      return <FinishedJoin name={name} saga={{ phase: 'promoted', standby: join?.standby }} />;
    case 'removed':
      return (
        <p className="text-soft">
          The host joined but is no longer part of the cluster. For details, see the <EventsLink />.
        </p>
      );
    case 'rejected':
      return (
        <>
          {join && <FinishedJoin name={name} saga={join} />}
          {join?.checks && <CheckDetails name={name} checks={join.checks} />}
          <Notice tone="info" title="Fix the problems and retry">
            <p>
              The host is unchanged, and the invitation is still valid. Fix the failed checks, then run the same command
              again.
            </p>
          </Notice>
        </>
      );
    case 'failed':
      return (
        <>
          {join && <FinishedJoin name={name} saga={{ phase: join.phase, isFinished: true }} />}
          {error ? (
            <Notice
              tone="critical"
              title={<TextWithTimes text={capitalizeSentence(error.message)} steps={error.steps} />}
            >
              <p>
                <TextWithTimes text={error.hint} steps={error.steps} />
              </p>
            </Notice>
          ) : (
            <Notice tone="warning" title="The host aborted the join">
              <p>
                The output of the join command on the host shows the cause and how to fix it. Fix the problem, then run
                the same command again.
              </p>
            </Notice>
          )}
          <p className="text-xs text-soft">
            The failed attempt does not count as a use of the invitation. For details, see the <EventsLink />.
          </p>
        </>
      );
  }
};

const EventsLink = () => (
  <PageLink href={pageLink('/events')} className="font-medium text-accent underline-offset-4 hover:underline">
    event log
  </PageLink>
);
