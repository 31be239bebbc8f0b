import { Radio, RefreshCw, Unplug } from 'lucide-react';
import type { Connection } from '../../lib/live/connection';
import { ToneMark } from '../../ui/tone-mark';

type ConnectionMarkProps = {
  readonly connection: Connection;
  /** False while requests fail too. */
  readonly isAnswering: boolean;
  /** No replica answers: a stream that was not ended yet brings nothing. */
  readonly isUnreachable: boolean;
  /** Without one the stream lives, and brings what a single replica believes. */
  readonly hasQuorum: boolean;
};

/** Whether what is on the page is live, in words with an icon. */
export const ConnectionMark = ({ connection, isAnswering, isUnreachable, hasQuorum }: ConnectionMarkProps) => (
  <span role="status" aria-label="Live updates">
    {markOf(isUnreachable ? 'lost' : connection.phase, isAnswering && !isUnreachable, hasQuorum)}
  </span>
);

const markOf = (phase: Connection['phase'], isAnswering: boolean, hasQuorum: boolean) => {
  switch (phase) {
    case 'live':
      return (
        <ToneMark pill tone={hasQuorum ? 'ok' : 'critical'} icon={Radio}>
          {hasQuorum ? 'Live' : 'Live, no quorum'}
        </ToneMark>
      );
    case 'connecting':
      return (
        <ToneMark pill tone="neutral" icon={RefreshCw}>
          Connecting
        </ToneMark>
      );
    case 'reconnecting':
      return (
        <ToneMark pill tone="warning" icon={RefreshCw}>
          Reconnecting
        </ToneMark>
      );
    case 'lost':
      return (
        <ToneMark pill tone={isAnswering ? 'warning' : 'critical'} icon={isAnswering ? RefreshCw : Unplug}>
          {isAnswering ? 'Live updates lost, polling' : 'Disconnected'}
        </ToneMark>
      );
  }
};
