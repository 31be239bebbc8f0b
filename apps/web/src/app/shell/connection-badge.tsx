import { Radio, RefreshCw, Unplug } from 'lucide-react';
import type { Connection } from '../../lib/live/connection';
import { StatusLabel } from '../../ui/status-label';

type ConnectionBadgeProps = {
  readonly connection: Connection;
  /** False if ordinary API requests are failing too. */
  readonly isResponding: boolean;
  /** True if no replica responds. The stream may still be open, but it delivers nothing. */
  readonly isUnreachable: boolean;
  /** Without quorum the stream stays live, but it only reflects a single replica's view. */
  readonly hasQuorum: boolean;
  /** The host that responds to the API calls. */
  readonly host: string | undefined;
};

/** The header badge that shows whether the page is receiving live updates. */
export const ConnectionBadge = ({ connection, isResponding, isUnreachable, hasQuorum, host }: ConnectionBadgeProps) => (
  <span role="status" aria-label="Live updates" title={host && `Connected to ${host}`}>
    {renderBadge(isUnreachable ? 'lost' : connection.phase, isResponding && !isUnreachable, hasQuorum)}
  </span>
);

const renderBadge = (phase: Connection['phase'], isResponding: boolean, hasQuorum: boolean) => {
  switch (phase) {
    case 'live':
      return (
        <StatusLabel pill tone={hasQuorum ? 'ok' : 'critical'} icon={Radio}>
          {hasQuorum ? 'Live' : 'Live, no quorum'}
        </StatusLabel>
      );
    case 'connecting':
      return (
        <StatusLabel pill tone="neutral" icon={RefreshCw}>
          Connecting
        </StatusLabel>
      );
    case 'reconnecting':
      return (
        <StatusLabel pill tone="warning" icon={RefreshCw}>
          Reconnecting
        </StatusLabel>
      );
    case 'lost':
      return (
        <StatusLabel pill tone={isResponding ? 'warning' : 'critical'} icon={isResponding ? RefreshCw : Unplug}>
          {isResponding ? 'Live updates lost, polling' : 'Disconnected'}
        </StatusLabel>
      );
  }
};
