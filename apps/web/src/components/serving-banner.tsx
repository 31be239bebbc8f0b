'use client';

import type { ServingState } from '@quorate/client/serving';
import { ArrowLeftRight, Undo2, X } from 'lucide-react';
import { Button } from '../ui/button';
import { IconButton } from '../ui/icon-button';
import { Notice } from '../ui/notice';
import { describeLeaving, type HomeFate } from './describe-serving';
import { EndpointList } from './endpoint-list';
import { ReplicaLink } from './replica-link';
import { TimeText } from './time-text';

type ServingBannerProps = {
  readonly serving: ServingState;
  /** Origin of the page itself. */
  readonly home: string;
  /** What is known of the replica that was there; null: nothing that matters. */
  readonly fate: HomeFate | null;
  /** The home replica is ready again: how to go back to it. Null while it is not, or serves. */
  readonly onReturn: (() => void) | null;
  readonly onDismiss: () => void;
};

/** Which replica serves the page now and since when, after it has moved; where nobody answers, who was asked. */
export const ServingBanner = ({ serving, home, fate, onReturn, onDismiss }: ServingBannerProps) => {
  const { left } = serving;
  if (serving.phase === 'unreachable') {
    return (
      <Notice tone="critical" role="alert" title="No replica is responding">
        <p>
          The dashboard shows the last known state. It reconnects automatically as soon as one of these replicas
          responds.
        </p>
        <EndpointList endpoints={serving.endpoints} />
      </Notice>
    );
  }
  if (left === null) return null;
  const now = serving.name ?? serving.url;
  // Its name may have been learnt since.
  const nameOf = (url: string) => serving.endpoints.find((endpoint) => endpoint.url === url)?.name;
  const before = nameOf(left.url) ?? left.name ?? left.url;
  const homeName = nameOf(home) ?? home;
  return (
    <Notice
      tone="info"
      role="status"
      icon={ArrowLeftRight}
      title={
        fate?.kind === 'removed' ? (
          `${homeName} was removed from the cluster. The dashboard is now served by ${now}.`
        ) : (
          <>
            {serving.url === home ? `Served by ${now} again` : `Now served by ${now}`} because{' '}
            {describeLeaving(before, left.reason)} at <TimeText at={new Date(left.atMs).toISOString()} />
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
          {homeName} is available again. You can also keep using {now}.
        </p>
      )}
      {!onReturn && serving.url !== home && (
        <p>
          {fate?.kind === 'removed' && "The URL in your browser's address bar no longer works. "}
          {fate?.kind === 'elsewhere' ? (
            <>
              {homeName} has a new address: <ReplicaLink publicUrl={fate.publicUrl}>open its dashboard</ReplicaLink>
            </>
          ) : (
            <ReplicaLink publicUrl={serving.url}>Open the dashboard on {now}</ReplicaLink>
          )}
          . You stay signed in.
        </p>
      )}
    </Notice>
  );
};
