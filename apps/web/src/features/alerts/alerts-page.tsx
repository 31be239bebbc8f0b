'use client';

import type { Channel } from '@quorate/core/api/alert-channels';
import type { AlertsOutput, Mute } from '@quorate/core/api/alerts';
import type { HealthCheckCode } from '@quorate/core/health/catalog';
import { useQuery } from '@tanstack/react-query';
import { BellOff, BellPlus } from 'lucide-react';
import type { ReactNode } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { YamlButton } from '../../components/yaml-view';
import { useApi, useTRPC } from '../../lib/api-context';
import { capitalize, capitalizeSentence, formatList } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { useOpenDialog } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel, ViewName } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { alertsQuery, CHANNEL_KIND_LABELS, SEVERITY_LABELS, useInvalidateAlerts } from './alert-queries';
import { getMuteTitle } from './describe-mute';

const channelDialog = createLazyDialog(() => import('./alert-dialogs').then((file) => file.ChannelDialog));
const deleteDialog = createLazyDialog(() => import('./alert-dialogs').then((file) => file.DeleteChannelDialog));
const muteDialog = createLazyDialog(() => import('./alert-dialogs').then((file) => file.MuteDialog));

type Alert = AlertsOutput['alerts'][number];
type OpenDialog =
  | { readonly action: 'set'; readonly channel: Channel | null }
  | { readonly action: 'delete'; readonly channel: Channel }
  | { readonly action: 'mute'; readonly alert: Alert };

/** The Alerts page. Lists the alert channels, the firing and resolved alerts, and the mutes. */
export const AlertsPage = () => {
  const { disabledReasonFor } = usePageContext();
  const query = useQuery(alertsQuery(useTRPC()));
  const search = useSearch();
  const searchQuery = useQuery(alertsQuery(useTRPC(), search));
  const matchingChannels = searchQuery.data?.channels ?? [];
  const [openDialog, setOpenDialog] = useOpenDialog<OpenDialog>({ action: 'set', channel: null });
  usePreloadDialogs(channelDialog, deleteDialog, muteDialog);
  const { alerts = [], channels = [], mutes = [] } = query.data ?? {};
  const close = () => setOpenDialog(null);
  return (
    <>
      <Panel
        title="Alert channels"
        note={searchQuery.data && `${matchingChannels.length} ${search === '' ? 'total' : 'found'}`}
        actions={
          <Button
            size="small"
            variant="primary"
            icon={BellPlus}
            disabledReason={disabledReasonFor('admin')}
            onClick={() => setOpenDialog({ action: 'set', channel: null })}
          >
            Create channel
          </Button>
        }
        flush
      >
        <ListSearch itemsName="channels" placeholder="Name, type or recipient" />
        <ListState
          query={searchQuery}
          subject="The alert channels"
          isEmpty={matchingChannels.length === 0}
          empty={
            search !== '' ? (
              <NothingFound search={search} />
            ) : (
              <Empty icon={BellOff} title="No alert channels">
                <p className="max-w-prose">
                  Create a webhook, Slack, ntfy or email channel to be notified when an alert fires and when it is
                  resolved. Notifications are sent even if the cluster has lost quorum.
                </p>
              </Empty>
            )
          }
        >
          <ul aria-label="Alert channels" className="divide-y divide-line">
            {matchingChannels.map((channel) => (
              <ChannelItem
                key={channel.name}
                channel={channel}
                onAction={(action) => setOpenDialog({ action, channel })}
              />
            ))}
          </ul>
        </ListState>
      </Panel>
      {query.data && (
        // The title repeats the name of the tab, but it must be visible because another panel comes first.
        <ViewName value={null}>
          <Panel title="Alerts" note={describeAlerts(query.data)} flush={alerts.length > 0}>
            {alerts.length === 0 ? (
              <NoAlerts channels={channels} />
            ) : (
              <ul aria-label="Alerts" className="divide-y divide-line">
                {alerts.map((alert) => (
                  <AlertItem key={alert.id} alert={alert} onMute={() => setOpenDialog({ action: 'mute', alert })} />
                ))}
              </ul>
            )}
          </Panel>
        </ViewName>
      )}
      {mutes.length > 0 && (
        <Panel title="Muted alerts" flush>
          <ul aria-label="Muted alerts" className="divide-y divide-line">
            {mutes.map((mute) => (
              <MuteItem key={`${mute.code} ${mute.subject}`} mute={mute} title={getMuteTitle(mute, alerts)} />
            ))}
          </ul>
        </Panel>
      )}
      {openDialog?.action === 'set' && (
        <channelDialog.Component
          existing={openDialog.channel}
          existingNames={channels.map(({ name }) => name)}
          onClose={close}
        />
      )}
      {openDialog?.action === 'delete' && <deleteDialog.Component name={openDialog.channel.name} onClose={close} />}
      {openDialog?.action === 'mute' && <muteDialog.Component alert={openDialog.alert} onClose={close} />}
    </>
  );
};

const describeAlerts = ({ alerts, channels }: AlertsOutput): string => {
  const firingCount = alerts.filter(({ until }) => until === null).length;
  return channels.length === 0 ? 'only outages are tracked' : `${firingCount} firing`;
};

/** A failing health check raises an alert only if it is an outage, or if a channel receives its severity. */
const NoAlerts = ({ channels }: { readonly channels: readonly Channel[] }) => (
  <Empty icon={BellOff} title={channels.length === 0 ? 'No outages recorded' : 'No alerts'}>
    <p className="max-w-prose">
      {channels.length === 0
        ? 'Without a channel, only an unreachable host or a loss of quorum raises an alert.'
        : 'Apart from outages, a health check raises an alert only if a channel receives its severity.'}{' '}
      Other health checks may be failing. The Overview page lists them.
    </p>
  </Empty>
);

type ItemProps = {
  readonly title: ReactNode;
  readonly buttons: ReactNode;
  readonly below?: ReactNode;
  readonly children: ReactNode;
};

const Item = ({ title, buttons, below, children }: ItemProps) => (
  <li className="flex flex-col gap-2 px-4 py-3">
    <div className="flex flex-wrap items-center justify-between gap-x-4 gap-y-2">
      <div className="flex min-w-0 flex-1 basis-64 flex-col gap-0.5">
        <h3 className="flex flex-wrap items-center gap-x-3 font-semibold wrap-anywhere">{title}</h3>
        <p className="wrap-anywhere text-soft">{children}</p>
      </div>
      <div className="flex flex-wrap items-center gap-1">{buttons}</div>
    </div>
    {below}
  </li>
);

const ChannelItem = ({
  channel,
  onAction,
}: {
  readonly channel: Channel;
  readonly onAction: (action: 'set' | 'delete') => void;
}) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const { name, kind, origin, to, severity, quiet, failure } = channel;
  const test = useApiMutation({
    run: (_input: undefined, idempotency) => api.alerts.testChannel.mutate({ name }, idempotency),
    onSettled: useInvalidateAlerts(),
  });
  return (
    <Item
      title={
        <>
          {name}
          {failure !== null && <StatusLabel tone="warning">Failing</StatusLabel>}
          <span role="status">
            {test.isSuccess && failure === null && <StatusLabel tone="ok">Test notification sent</StatusLabel>}
          </span>
        </>
      }
      buttons={
        <>
          <Button
            size="small"
            aria-label={`Test ${name}`}
            disabledReason={disabledReasonFor('operator')}
            busy={test.isPending}
            onClick={() => test.mutate(undefined)}
          >
            Test
          </Button>
          <Button
            size="small"
            variant="quiet"
            aria-label={`Edit ${name}…`}
            disabledReason={disabledReasonFor('admin')}
            onClick={() => onAction('set')}
          >
            Edit…
          </Button>
          <YamlButton kind="AlertChannel" name={name} />
          <Button
            size="small"
            variant="quiet-danger"
            aria-label={`Delete ${name}…`}
            disabledReason={disabledReasonFor('admin')}
            onClick={() => onAction('delete')}
          >
            Delete…
          </Button>
        </>
      }
      below={
        test.failure ? (
          <FailureNotice failure={test.failure} errorTitle="Failed to send the test notification" />
        ) : (
          failure !== null && <p className="wrap-anywhere text-warning">{capitalizeSentence(failure)}</p>
        )
      }
    >
      {CHANNEL_KIND_LABELS[kind]} to {to.length === 0 ? origin : formatList(to)}. {SEVERITY_LABELS[severity]}
      {quiet !== null &&
        severity !== 'critical' &&
        `, with quiet hours from ${quiet.from} to ${quiet.to} (${quiet.timeZone})`}
      .
    </Item>
  );
};

const AlertItem = ({
  alert: { title, severity, since, until, notifiedChannels, isMuted },
  onMute,
}: {
  readonly alert: Alert;
  readonly onMute: () => void;
}) => {
  const { disabledReasonFor } = usePageContext();
  return (
    <Item
      title={
        <>
          {title}{' '}
          <StatusLabel tone={until === null ? severity : 'ok'}>
            {until === null ? capitalize(severity) : 'Resolved'}
          </StatusLabel>
        </>
      }
      buttons={
        !isMuted && (
          <Button
            size="small"
            variant="quiet"
            aria-label={`Mute: ${title}`}
            disabledReason={disabledReasonFor('operator')}
            onClick={onMute}
          >
            Mute…
          </Button>
        )
      }
    >
      {until === null ? 'Firing since' : 'Fired from'} <TimeText at={since} />
      {until !== null && (
        <>
          {' '}
          to <TimeText at={until} />
        </>
      )}
      . {notifiedChannels.length === 0 ? 'No notifications sent' : `Sent to ${formatList(notifiedChannels)}`}
      {isMuted && '. Muted'}.
    </Item>
  );
};

type MuteItemProps = { readonly mute: Mute; readonly title: string };

const MuteItem = ({ mute: { code, subject, until, reason, by }, title }: MuteItemProps) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const unmute = useApiMutation({
    run: (_input: undefined, idempotency) =>
      api.alerts.unmute.mutate(
        { code: code as HealthCheckCode, ...(subject === null ? {} : { subject }) },
        idempotency,
      ),
    onSettled: useInvalidateAlerts(),
  });
  return (
    <Item
      title={title}
      buttons={
        <Button
          size="small"
          variant="quiet"
          aria-label={`Unmute: ${title}`}
          disabledReason={disabledReasonFor('operator')}
          busy={unmute.isPending}
          onClick={() => unmute.mutate(undefined)}
        >
          Unmute
        </Button>
      }
      below={unmute.failure && <FailureNotice failure={unmute.failure} errorTitle="Failed to unmute the alert" />}
    >
      Muted until <TimeText at={until} />, by {by}
      {reason !== '' && `: ${reason}`}.
    </Item>
  );
};
