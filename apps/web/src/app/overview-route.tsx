'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { Plus } from 'lucide-react';
import { type ReactNode, Suspense, useState } from 'react';
import type { Frame } from '../components/frame';
import { EventsPanel } from '../features/events/events-panel';
import { OverviewPanels } from '../features/overview/overview-panels';
import { addReplicaDialog } from '../features/tokens/token-dialogs';
import { createLazyPart, type LazyPart, usePreload, useTurn } from '../lib/lazy-part';
import { Button } from '../ui/button';
import { Skeleton } from '../ui/skeleton';
import { AppFrame } from './app-frame';

const computeSummary = createLazyPart(() =>
  import('../features/machines/compute-summary').then((file) => file.ComputeSummary),
);
const jobsGlance = createLazyPart(() => import('../features/jobs/jobs-glance').then((file) => file.JobsGlance));
const backupsGlance = createLazyPart(() =>
  import('../features/backups/backups-glance').then((file) => file.BackupsGlance),
);
const memberSummary = createLazyPart(() =>
  import('../features/members/member-summary').then((file) => file.MemberSummary),
);
const more = createLazyPart(() => import('./overview-more').then((file) => file.OverviewMore));
const firstSteps = createLazyPart(() =>
  import('../features/join/first-steps-panel').then((file) => file.FirstStepsPanel),
);
const parts = [computeSummary, jobsGlance, backupsGlance, memberSummary, more, firstSteps] as const;

/** What lies below the first screen. */
export const overviewBelow: Pick<LazyPart<never>, 'preload' | 'isHere'> = {
  preload: async () => {
    for (const { preload } of parts) await preload();
  },
  isHere: () => parts.every(({ isHere }) => isHere()),
};

/** The whole cluster at a glance. */
export const OverviewRoute = () => (
  <AppFrame title="Overview" ownHeading>
    {(frame) => <Overview {...frame} />}
  </AppFrame>
);

/** The dialog that adds a replica is mounted here, because it must outlive whichever panel opened it. */
const Overview = ({ status, isStale, refusalFor }: Frame) => {
  const [isAdding, setIsAdding] = useState(false);
  usePreload(addReplicaDialog);
  const isShown = useTurn(overviewBelow);
  const refusal = refusalFor('admission');
  const alone = isAlone(status);
  const addButton = (
    <Button look="primary" icon={Plus} disabledReason={refusal} onClick={() => setIsAdding(true)}>
      Add replica
    </Button>
  );
  return (
    <>
      <OverviewPanels
        status={status}
        isStale={isStale}
        compute={
          <Below isShown={isShown} size="h-22">
            <computeSummary.Part />
          </Below>
        }
      />
      {alone && (
        <Below isShown size="h-64">
          <firstSteps.Part action={addButton} />
        </Below>
      )}
      <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-12">
        <div className="flex min-w-0 flex-col gap-4 xl:col-span-8">
          <Below isShown={isShown} size="h-40">
            <memberSummary.Part status={status} actions={alone ? null : addButton} />
          </Below>
          <Below isShown={isShown} size="h-19">
            <jobsGlance.Part />
          </Below>
          <Below isShown={isShown} size="h-19">
            <backupsGlance.Part replicaCount={status.members.length} />
          </Below>
        </div>
        <div className="min-w-0 xl:col-span-4">
          <EventsPanel />
        </div>
      </div>
      <Below isShown={isShown} size="h-8">
        <more.Part />
      </Below>
      {isAdding && (
        <addReplicaDialog.Part
          status={status}
          defaultUses={alone ? 2 : 1}
          disabledReason={refusal}
          onClose={() => setIsAdding(false)}
        />
      )}
    </>
  );
};

const isAlone = (status: ClusterStatus): boolean => status.members.length === 1 && status.joins.length === 0;

type BelowProps = {
  readonly isShown: boolean /** Height of what keeps its place. */;
  readonly size: string;
  readonly children: ReactNode;
};

const Below = ({ isShown, size, children }: BelowProps) => {
  const place = <Skeleton className={size} />;
  return <Suspense fallback={place}>{isShown ? children : place}</Suspense>;
};
