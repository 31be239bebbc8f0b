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
          used the invitation from {arrival.use.from} at <TimeText at={arrival.use.at} />
        </span>
      )}
    </p>
  </li>
);

const OutcomeMark = ({ arrival: { outcome } }: { readonly arrival: Arrival }) => {
  switch (outcome) {
    case 'joining':
      return <ToneMark tone="info">Joining</ToneMark>;
    case 'member':
      return <ToneMark tone="ok">Joined</ToneMark>;
    case 'refused':
      return <ToneMark tone="critical">Checks failed</ToneMark>;
    case 'ended':
      return <ToneMark tone="critical">Did not join</ToneMark>;
    case 'left':
      return <ToneMark tone="neutral">Left again</ToneMark>;
  }
};

const ArrivalBody = ({ arrival: { name, outcome, join, error } }: { readonly arrival: Arrival }) => {
  switch (outcome) {
    case 'joining':
      return join && <JoinUnderWay join={join} />;
    case 'member':
      return <JoinOver name={name} saga={{ phase: 'promoted', standby: join?.standby }} />;
    case 'left':
      return (
        <p className="text-soft">
          It joined, and is no member any more: see the <EventsLink />.
        </p>
      );
    case 'refused':
      return (
        <>
          {join && <JoinOver name={name} saga={join} />}
          {join?.checks && <CheckDetails name={name} checks={join.checks} />}
          <Notice tone="info" title="Try again">
            <p>Nothing was changed on the host, and the invitation is not spent. Correct what failed, and run the same command there again.</p>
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
            <Notice tone="warning" title="It went no further">
              <p>The host stopped on its own side. What the command printed there says why, and how to mend it. Then run the same command again.</p>
            </Notice>
          )}
          <p className="text-xs text-soft">
            Its use of the invitation was given back, and the host has its own data again. More is in the <EventsLink />.
          </p>
        </>
      );
  }
};

const EventsLink = () => (
  <PageLink href="/events" className="font-medium text-accent underline-offset-4 hover:underline">
    events
  </PageLink>
);
