'use client';

import type { Schedule } from '@quorate/core/api/schedules';
import { useInfiniteQuery } from '@tanstack/react-query';
import { CalendarClock, CalendarPlus } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { useFrame } from '../../components/frame';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { countWords, ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { useTRPC } from '../../lib/api-context';
import { formatList, formatPlural } from '../../lib/format';
import { useDoing } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { type ScheduleAction, ScheduleItem } from './schedule-item';
import { schedulesQuery } from './schedule-queries';

const scheduleDialog = createLazyDialog(() => import('./schedule-dialog').then((file) => file.ScheduleDialog));
const actionDialog = createLazyDialog(() =>
  import('./schedule-action-dialog').then((file) => file.ScheduleActionDialog),
);

type Doing = { readonly action: 'create' } | { readonly action: ScheduleAction; readonly schedule: Schedule };

/** Jobs that come again: when, and what each run makes. */
export const SchedulesPanel = () => {
  const { refusalFor } = useFrame();
  const search = useSearch();
  const query = useInfiniteQuery(schedulesQuery(useTRPC(), search));
  const [doing, setDoing] = useDoing<Doing>({ action: 'create' });
  const [news, setNews] = useState<ReactNode>(null);
  usePreloadDialogs(scheduleDialog, actionDialog);
  const schedules = query.data?.pages.flatMap((page) => page.schedules) ?? [];
  const unreadable = query.data?.pages.flatMap((page) => page.unreadable) ?? [];
  const refusal = refusalFor('operator');
  const open = (next: Doing): void => {
    setNews(null);
    setDoing(next);
  };
  const ending = {
    onClose: () => setDoing(null),
    onDone: (text: ReactNode) => {
      setDoing(null);
      setNews(text);
    },
  };
  return (
    <>
      {news !== null && (
        <Notice
          tone="ok"
          role="status"
          title={news}
          actions={
            <Button size="small" look="quiet" onClick={() => setNews(null)}>
              Dismiss
            </Button>
          }
        />
      )}
      {unreadable.length > 0 && <Unreadable unreadable={unreadable} />}
      <Panel
        title="Schedules"
        note={countWords(query.data, { read: schedules.length, search })}
        actions={
          <Button
            size="small"
            look="primary"
            icon={CalendarPlus}
            disabledReason={refusal}
            onClick={() => open({ action: 'create' })}
          >
            Create schedule
          </Button>
        }
        flush
      >
        <ListSearch what="schedules" placeholder="Name, kind, queue or payload" />
        <ListState
          query={query}
          what="The schedules"
          isEmpty={schedules.length === 0}
          more="Show more schedules"
          empty={
            search !== '' ? (
              <NothingFound search={search} />
            ) : (
              <Empty icon={CalendarClock} title="No schedules yet">
                <p className="max-w-prose">
                  A schedule creates recurring jobs from a cron expression or at a fixed interval. Exactly one job is
                  created at each scheduled time, even if a replica is down.
                </p>
              </Empty>
            )
          }
        >
          <ul aria-label="Schedules" className="divide-y divide-line">
            {schedules.map((schedule) => (
              <ScheduleItem
                key={schedule.name}
                schedule={schedule}
                refusal={refusal}
                onAct={(action) => open({ action, schedule })}
              />
            ))}
          </ul>
        </ListState>
      </Panel>
      {doing && (doing.action === 'create' || doing.action === 'edit') && (
        <scheduleDialog.Part edited={doing.action === 'edit' ? doing.schedule : null} refusal={refusal} {...ending} />
      )}
      {doing && doing.action !== 'create' && doing.action !== 'edit' && (
        <actionDialog.Part
          key={`${doing.action} ${doing.schedule.name}`}
          action={doing.action}
          schedule={doing.schedule}
          refusal={refusal}
          {...ending}
        />
      )}
    </>
  );
};

const Unreadable = ({ unreadable }: { readonly unreadable: readonly string[] }) => (
  <Notice tone="warning" title={`${formatPlural(unreadable.length, 'schedule')} cannot be read`}>
    <p>
      {formatList(unreadable)}: the stored record is corrupt or was written by an incompatible version, so no jobs are
      created. Create a new schedule with the same name, or delete the schedule with the CLI.
    </p>
  </Notice>
);
