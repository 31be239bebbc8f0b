'use client';

import { CheckDetails, JoinOver, JoinUnderWay } from '../../components/join-outcome';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { beginSentence } from '../../lib/format';
import { Notice } from '../../ui/notice';
import { ToneMark } from '../../ui/tone-mark';
import type { Arrival } from './arrivals';

/** One host that came with the invitation: where it stands, or how it ended and what to do. */
export const ArrivalView = ({ arrival }: { readonly arrival: Arrival }) => (
  <li aria-label={arrival.name} className="flex flex-col gap-3 rounded-lg border border-line p-3.5">
    <div className="flex flex-wrap items-center justify-between gap-x-4 gap-y-1">
      <h4 className="font-semibold wrap-anywhere">{arrival.name}</h4>
      <OutcomeMark arrival={arrival} />
    </div>
    <ArrivalBody arrival={arrival} />
    <p className="flex flex-wrap gap-x-3 text-xs text-faint">
      {arrival.join && <span className="font-mono wrap-anywhere">{arrival.join.peerUrl}</span>}
      {arrival.use && (
        <span>
          Used the invitation from {arrival.use.from} at <TimeText at={arrival.use.at} />
        </span>
      )}
    </p>
  </li>
);

/** The status label of a joining host, also announced to screen readers. */
export const outcomeLabels = {
  joining: 'Joining',
  member: 'Joined',
  refused: 'Checks failed',
  ended: 'Join failed',
  left: 'Removed',
} as const satisfies Record<Arrival['outcome'], string>;

const outcomeTones = {
  joining: 'info',
  member: 'ok',
  refused: 'critical',
  ended: 'critical',
  left: 'neutral',
} as const;

const OutcomeMark = ({ arrival: { outcome } }: { readonly arrival: Arrival }) => (
  <ToneMark tone={outcomeTones[outcome]}>{outcomeLabels[outcome]}</ToneMark>
);

const ArrivalBody = ({ arrival: { name, outcome, join, error } }: { readonly arrival: Arrival }) => {
  switch (outcome) {
    case 'joining':
      return join && <JoinUnderWay join={join} />;
    case 'member':
      return <JoinOver name={name} saga={{ phase: 'promoted', standby: join?.standby }} />;
    case 'left':
      return (
        <p className="text-soft">
          The host joined but is no longer a member of the cluster. For details, see the <EventsLink />.
        </p>
      );
    case 'refused':
      return (
        <>
          {join && <JoinOver name={name} saga={join} />}
          {join?.checks && <CheckDetails name={name} checks={join.checks} />}
          <Notice tone="info" title="Fix the problems and retry">
            <p>
              The host is unchanged, and the invitation is still valid. Fix the failed checks, then run the same command
              again.
            </p>
          </Notice>
        </>
      );
    case 'ended':
      return (
        <>
          {join && <JoinOver name={name} saga={{ phase: join.phase, isOver: true }} />}
          {error ? (
            <Notice tone="critical" title={<TextWithTimes text={beginSentence(error.message)} />}>
              <p>{error.hint}</p>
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
            The failed attempt does not count as a use of the invitation, and the host's original data was restored. For
            details, see the <EventsLink />.
          </p>
        </>
      );
  }
};

const EventsLink = () => (
  <PageLink href="/events" className="font-medium text-accent underline-offset-4 hover:underline">
    event log
  </PageLink>
);
