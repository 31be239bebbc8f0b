import { useQuery } from '@tanstack/react-query';
import { CircleCheck } from 'lucide-react';
import { useState } from 'react';
import { LINK_CLASSES, VmLink } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { HealthCheckList } from '../../components/health-check-list';
import { IncidentCard, incidentPath } from '../../components/incident';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { capitalize, formatList, formatSpan } from '../../lib/format';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { ALERT_QUERY } from './alert-queries';

const muteDialog = createLazyDialog(() => import('./alert-dialogs').then((file) => file.MuteDialog));

/** Shows the open incidents, and lists those that have ended. */
export const IncidentList = () => {
  const query = useQuery(useTRPC().incidents.list.queryOptions(undefined, ALERT_QUERY));
  const ended = query.data?.incidents.filter(({ until }) => until !== null) ?? [];
  return (
    <>
      {usePageContext().status.incidents.map((incident) => (
        <IncidentCard key={incident.id} incident={incident} />
      ))}
      <Panel title="Past incidents" flush>
        <ListState
          query={query}
          subject="The incidents"
          isEmpty={ended.length === 0}
          empty={<Empty icon={CircleCheck} title="No past incidents" />}
        >
          <DataTable
            label="Past incidents"
            rows={ended}
            getRowId={({ id }) => id}
            isWide
            columns={[
              {
                header: 'Cause',
                cell: (incident) => (
                  <PageLink href={incidentPath(incident)} className={`wrap-anywhere ${LINK_CLASSES}`}>
                    {incident.title}
                  </PageLink>
                ),
              },
              {
                header: 'Severity',
                cell: ({ severity }) => capitalize(severity),
                sortValue: ({ severity }) => severity,
              },
              { header: 'Start', cell: ({ since }) => <TimeText at={since} />, sortValue: ({ since }) => since },
              {
                header: 'Duration',
                cell: ({ since, until }) => formatSpan(Date.parse(until ?? since) - Date.parse(since)),
              },
              { header: 'Effect', cell: ({ effect, response }) => <TextWithTimes text={`${effect} ${response}`} /> },
            ]}
          />
        </ListState>
      </Panel>
    </>
  );
};

/** Shows one incident with its timeline, its VMs and its evidence. */
export const IncidentView = ({ id }: { readonly id: string }) => {
  const { data: incident, error } = useQuery(useTRPC().incidents.get.queryOptions({ id }, ALERT_QUERY));
  const disabledReason = usePageContext().disabledReasonFor('operator');
  const [isMuting, setIsMuting] = useState(false);
  usePreloadDialogs(muteDialog);
  const failure = <ReadFailure error={error} subject="The incident" hasStaleData={incident !== undefined} />;
  if (incident === undefined) return error ? failure : <Skeleton className="h-32" />;
  const { timeline, vms, checks, isMuted, notifiedChannels } = incident;
  const alerts =
    notifiedChannels.length === 0 ? 'No alert was sent' : `Alerts were sent to ${formatList(notifiedChannels)}`;
  return (
    <>
      {failure}
      <IncidentCard incident={incident}>
        {incident.until === null && (
          <Button
            size="small"
            variant="quiet"
            disabledReason={isMuted ? 'The alerts are already muted.' : disabledReason}
            onClick={() => setIsMuting(true)}
          >
            {isMuted ? 'Muted' : 'Mute…'}
          </Button>
        )}
      </IncidentCard>
      <Panel title="Timeline" note={alerts} flush>
        <ol aria-label="Timeline" className="divide-y divide-line">
          {timeline.map(({ at, text }) => (
            <li key={at + text} className="flex flex-wrap gap-x-4 px-4 py-2">
              <span className="text-soft">
                <TimeText at={at} />
              </span>
              <span className="min-w-0 flex-1 basis-64 wrap-anywhere">
                <TextWithTimes text={text} />
              </span>
            </li>
          ))}
        </ol>
      </Panel>
      {incident.until === null && vms.length > 0 && (
        <Panel title="Affected VMs">
          <ul aria-label="Affected VMs" className="flex flex-wrap gap-x-6 gap-y-2">
            {vms.map(({ name, state }) => (
              <li key={name} className="flex items-center gap-2">
                <VmLink name={name} />
                <StatusLabel tone="critical">{state}</StatusLabel>
              </li>
            ))}
          </ul>
        </Panel>
      )}
      {checks.length > 0 && (
        <Panel title="Evidence" flush>
          <HealthCheckList label="Health checks" checks={checks} />
        </Panel>
      )}
      {isMuting && <muteDialog.Component incident={incident} onClose={() => setIsMuting(false)} />}
    </>
  );
};
