import type { ServingState } from '@quorate/client/replica-selector';
import { ArrowLeftRight, Undo2, X } from 'lucide-react';
import { Button } from '../ui/button';
import { IconButton } from '../ui/icon-button';
import { describeSwitchReason, type HomeReplicaChange } from './describe-serving';
import { EndpointList } from './endpoint-list';
import { ReplicaLink } from './replica-link';
import { StatusMessage } from './status-line';
import { TimeText } from './time-text';

type ServingBannerProps = {
  readonly serving: ServingState;
  /** The URL of the home replica, which served the page. */
  readonly home: string;
  /** How the home replica has changed, or null if there is no relevant change. */
  readonly homeChange: HomeReplicaChange | null;
  /** Switches back to the home replica. Null while that replica is not ready or is already in use. */
  readonly onReturn: (() => void) | null;
  readonly onDismiss: () => void;
};

/**
 * After a failover, shows which replica now serves the dashboard, since when and why. If no replica responds, lists the
 * replicas that were tried.
 */
export const ServingBanner = ({ serving, home, homeChange, onReturn, onDismiss }: ServingBannerProps) => {
  const { left } = serving;
  if (serving.phase === 'unreachable') {
    return (
      <StatusMessage topic="outage" tone="critical" role="alert" title="No host is responding">
        <p>
          The dashboard shows the last known state. It reconnects automatically as soon as one of these hosts responds.
        </p>
        <EndpointList endpoints={serving.endpoints} />
      </StatusMessage>
    );
  }
  if (left === null) return null;
  const currentName = serving.name ?? serving.url;
  // The client may have learned the replica's name after the failover.
  const findName = (url: string) => serving.endpoints.find((endpoint) => endpoint.url === url)?.name;
  const previousName = findName(left.url) ?? left.name ?? left.url;
  const homeName = findName(home) ?? home;
  return (
    <StatusMessage
      topic="serving"
      tone="neutral"
      role="status"
      icon={ArrowLeftRight}
      title={
        homeChange?.kind === 'removed' ? (
          `${homeName} was removed from the cluster. The dashboard is now connected to ${currentName}.`
        ) : (
          <>
            {serving.url === home ? `Connected to ${currentName} again` : `Now connected to ${currentName}`} because{' '}
            {describeSwitchReason(previousName, left.reason)} at <TimeText at={new Date(left.atMs).toISOString()} />
          </>
        )
      }
      actions={
        <>
          {onReturn && (
            <Button size="small" icon={Undo2} onClick={onReturn}>
              Switch back to {homeName}
            </Button>
          )}
          <IconButton icon={X} label="Dismiss" onClick={onDismiss} />
        </>
      }
    >
      {onReturn && (
        <p>
          {homeName} is available again. You can also keep using {currentName}.
        </p>
      )}
      {!onReturn && serving.url !== home && (
        <p>
          {homeChange?.kind === 'removed' && "The URL in your browser's address bar no longer works. "}
          {homeChange?.kind === 'moved' ? (
            <>
              {homeName} has a new address:{' '}
              <ReplicaLink publicUrl={homeChange.publicUrl}>open its dashboard</ReplicaLink>
            </>
          ) : (
            <ReplicaLink publicUrl={serving.url}>Open the dashboard on {currentName}</ReplicaLink>
          )}
          . You stay signed in.
        </p>
      )}
    </StatusMessage>
  );
};
