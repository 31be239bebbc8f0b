'use client';

import { Plus } from 'lucide-react';
import { type ReactNode, Suspense, useState } from 'react';
import type { PageContext } from '../components/page-context';
import { PageLink } from '../components/page-link';
import { EventsPanel } from '../features/events/events-panel';
import { addReplicaDialog } from '../features/join-tokens/token-dialogs';
import { AdvicePanel, Problems } from '../features/overview/problems';
import { TolerancePanel } from '../features/overview/tolerance-panel';
import { createLazyComponent, type LazyComponent, useDeferredRender, usePreload } from '../lib/lazy-component';
import { navigate } from '../lib/navigate';
import { Button } from '../ui/button';
import { Skeleton } from '../ui/skeleton';
import { AppFrame } from './app-frame';

const safety = createLazyComponent(() => import('./overview-safety').then((file) => file.OverviewSafety));
const jobsSummary = createLazyComponent(() => import('../features/jobs/jobs-summary').then((file) => file.JobsSummary));
const backupsSummary = createLazyComponent(() =>
  import('../features/backups/backups-summary').then((file) => file.BackupsSummary),
);
const memberSummary = createLazyComponent(() =>
  import('../features/replicas/replica-summary').then((file) => file.ReplicaSummary),
);
const sections = createLazyComponent(() => import('./overview-sections').then((file) => file.OverviewSections));
const lazyPanels = [safety, jobsSummary, backupsSummary, memberSummary, sections] as const;

/** The combined loader of the overview's lazily loaded panels. */
export const deferredOverviewPanels: Pick<LazyComponent<never>, 'preload' | 'isLoaded'> = {
  preload: async () => {
    for (const { preload } of lazyPanels) await preload();
  },
  isLoaded: () => lazyPanels.every(({ isLoaded }) => isLoaded()),
};

/** The Overview page: incidents first, then the protection of the VMs and advice, and then the control plane. */
export const OverviewRoute = () => (
  <AppFrame
    title="Overview"
    showsIncidents
    actions={({ disabledReasonFor }) => (
      <Button
        variant="primary"
        icon={Plus}
        disabledReason={disabledReasonFor('developer')}
        onClick={() => navigate('/vms?new=1')}
      >
        Create VM
      </Button>
    )}
  >
    {(page) => <Overview {...page} />}
  </AppFrame>
);

const SMALL_LINK_CLASSES = 'py-1 text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink';

/** The "Add replica" dialog is mounted here, because it must outlive the panel that opened it. */
const Overview = ({ status, isStale, disabledReasonFor }: PageContext) => {
  const [isAdding, setIsAdding] = useState(false);
  usePreload(addReplicaDialog);
  const isShown = useDeferredRender(deferredOverviewPanels);
  const disabledReason = disabledReasonFor('admission');
  const replicaActions = (
    <>
      <PageLink href="/replicas" className={SMALL_LINK_CLASSES}>
        Manage
      </PageLink>
      <PageLink href="/join" className={SMALL_LINK_CLASSES}>
        Guided join
      </PageLink>
      <Button size="small" icon={Plus} disabledReason={disabledReason} onClick={() => setIsAdding(true)}>
        Add replica
      </Button>
    </>
  );
  return (
    <>
      <Problems />
      <Deferred isShown={isShown} size="h-88">
        <safety.Component />
      </Deferred>
      <AdvicePanel />
      <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-12">
        <div className="flex min-w-0 flex-col gap-4 xl:col-span-8">
          <TolerancePanel status={status} isStale={isStale} />
          <Deferred isShown={isShown} size="h-40">
            <memberSummary.Component status={status} actions={replicaActions} />
          </Deferred>
          <Deferred isShown={isShown} size="h-19">
            <backupsSummary.Component replicaCount={status.members.length} />
          </Deferred>
          <Deferred isShown={isShown} size="h-19">
            <jobsSummary.Component />
          </Deferred>
        </div>
        <div className="min-w-0 xl:col-span-4">
          <EventsPanel />
        </div>
      </div>
      <Deferred isShown={isShown} size="h-8">
        <sections.Component />
      </Deferred>
      {isAdding && (
        <addReplicaDialog.Component
          status={status}
          defaultUses={status.members.length === 1 && status.joins.length === 0 ? 2 : 1}
          disabledReason={disabledReason}
          onClose={() => setIsAdding(false)}
        />
      )}
    </>
  );
};

type DeferredProps = {
  readonly isShown: boolean;
  /** The height class of the placeholder. */
  readonly size: string;
  readonly children: ReactNode;
};

/** Shows a placeholder until `isShown` is true and the children's code has loaded. */
const Deferred = ({ isShown, size, children }: DeferredProps) => {
  const placeholder = <Skeleton className={size} />;
  return <Suspense fallback={placeholder}>{isShown ? children : placeholder}</Suspense>;
};
