'use client';

import type { AccessRule, Role } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import type { ReactNode } from 'react';
import { useNow } from '../components/clock';
import { type Frame, FrameProvider, type Reader } from '../components/frame';
import { HeldBanner } from '../components/held-banner';
import { UnconfirmedChangesBanner } from '../components/unconfirmed-changes-banner';
import { capitalise } from '../lib/format';
import { isStaleStatus, readObstacle, writeRefusal } from '../lib/live/freshness';
import { useLive } from '../lib/live/live-context';
import { useReader } from '../lib/session/session-context';
import { useDocumentTitle } from '../lib/use-document-title';
import { ClusterFailure } from './shell/cluster-failure';
import { PageSkeleton } from './shell/page-skeleton';
import { QuorumBanner, RestoreBanner, SlowBanner, StaleBanner } from './shell/status-banner';
import { useFault } from './shell/use-fault';

type AppFrameProps = {
  /** Heading of the page and name of the browser tab. */
  readonly title: string;
  /** One sentence under the heading: what the page is for. */
  readonly description?: string;
  /** What can be done on the page as a whole, beside its heading. */
  readonly actions?: (frame: Frame) => ReactNode;
  /** The page brings its own level-1 heading. */
  readonly ownHeading?: boolean;
  readonly children: (frame: Frame) => ReactNode;
};

/**
 * One page: heading, banners, and what stands in for the content while there is none. Gives its children the live state of the cluster and what can be
 * done now; see README.md.
 */
export const AppFrame = ({ title, description, actions, ownHeading = false, children }: AppFrameProps) => {
  const { status, failure, connection, retry } = useLive();
  const reader = useReader();
  const nowMs = useNow();
  const fault = useFault();
  useDocumentTitle(status ? `${title} · ${capitalise(status.quorum.summary)} · Quorate` : `${title} · Quorate`);
  if (!status) return failure ? <ClusterFailure failure={failure} onRetry={retry} /> : <PageSkeleton title={title} />;
  const isStale = isStaleStatus({ status, connection, nowMs });
  const refusal = writeRefusal(status);
  const frame: Frame = {
    status,
    isStale,
    refusal,
    refusalFor: (rule) => refusal ?? roleRefusal(reader, rule, status.admissionRole),
    readObstacle: readObstacle(status),
    reader,
  };
  return (
    <FrameProvider value={frame}>
      {fault === 'restore' && <RestoreBanner />}
      {fault === 'stale' && <StaleBanner status={status} failure={failure} />}
      {fault === 'quorum' && <QuorumBanner status={status} />}
      {fault === null && <SlowBanner status={status} />}
      {fault === null && <HeldBanner healthChecks={status.healthChecks} />}
      <UnconfirmedChangesBanner />
      {!ownHeading && (
        <div className="flex flex-wrap items-end gap-x-4 gap-y-2">
          <div className="flex min-w-0 grow flex-col gap-0.5">
            <h1 className="text-2xl leading-tight font-semibold tracking-tight text-balance">{title}</h1>
            {description && <p className="max-w-prose text-soft">{description}</p>}
          </div>
          {actions && <div className="flex flex-wrap items-center gap-2">{actions(frame)}</div>}
        </div>
      )}
      <div className={`flex min-w-0 flex-col gap-4 ${isStale ? 'grayscale' : ''}`}>{children(frame)}</div>
    </FrameProvider>
  );
};

const roleRefusal = (reader: Reader, rule: AccessRule, admissionRole: Role): string | null => {
  if (roleAllows(reader.role, rule, admissionRole)) return null;
  const needsAdmin = (rule === 'admission' ? admissionRole : rule) === 'admin';
  const why =
    rule === 'admission' && needsAdmin
      ? ', because control of a cluster host is equivalent to administrator access'
      : '';
  return `Your role is ${reader.role}. This action requires the ${needsAdmin ? 'admin' : 'operator'} role${why}.`;
};
