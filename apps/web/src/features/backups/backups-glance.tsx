'use client';

import { useQuery } from '@tanstack/react-query';
import { useNow } from '../../components/clock';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { type Figure, newestVerifiedFigure, nextRunFigure, offHostFigure, restoreFigure } from './backup-figures';
import { backupStatusQuery } from './backup-queries';
import { FigureValue } from './backup-tiles';
import { BrowseLatestLink } from './browse-latest-link';

/** Backups in four figures, for the overview. */
export const BackupsGlance = ({ replicaCount }: { readonly replicaCount: number }) => {
  const nowMs = useNow();
  const status = useQuery(backupStatusQuery(useTRPC())).data?.status ?? null;
  return (
    <section
      aria-label="Backup summary"
      className="flex flex-col rounded-xl border border-line bg-surface shadow-panel sm:flex-row sm:items-stretch"
    >
      <div className="flex items-center justify-between gap-4 px-4 py-2 sm:w-28 sm:shrink-0 sm:flex-col sm:items-start sm:justify-center sm:gap-0">
        <h2 className="text-sm font-semibold">Backups</h2>
        <PageLink
          href="/backups"
          className="py-1 text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink"
        >
          View all
        </PageLink>
        <BrowseLatestLink />
      </div>
      <dl className="grid grow grid-cols-2 gap-px overflow-hidden rounded-b-xl border-t border-line bg-line sm:grid-cols-4 sm:rounded-none sm:rounded-r-xl sm:border-t-0 sm:border-l">
        <Item name="Latest verified" figure={status && newestVerifiedFigure(status)} />
        <Item name="Latest off-host copy" figure={status && offHostFigure(status, { replicaCount })} />
        <Item name="Restore time" figure={status && restoreFigure(status)} />
        <Item name="Next backup" figure={status && nextRunFigure(status, nowMs)} />
      </dl>
    </section>
  );
};

const Item = ({ name, figure }: { readonly name: string; readonly figure: Figure | null }) => (
  <div className="flex min-w-0 flex-col gap-1 bg-surface px-4 py-3">
    <dt className="text-xs text-faint">{name}</dt>
    <dd title={figure?.note}>
      <FigureValue tone={figure?.tone}>{figure?.value ?? '–'}</FigureValue>
    </dd>
  </div>
);
