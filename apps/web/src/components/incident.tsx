// Shows incidents in the status line of every page, and as cards on the Overview and Incidents pages.

import type { Incident, NextStep } from '@quorate/core/api/incidents';
import { NEXT_STEP_LABELS } from '@quorate/core/incidents/next-step';
import type { ReactNode } from 'react';
import { navigate } from '../lib/navigate';
import { Button } from '../ui/button';
import { TONE_STYLES } from '../ui/tone';
import { DocumentLink } from './document-link';
import { hostPagePath } from './host-link';
import { usePageContext } from './page-context';
import { PageLink } from './page-link';
import { StatusMessage } from './status-line';
import { TextWithTimes } from './text-with-times';
import { TimeText } from './time-text';

type IncidentProps = { readonly incident: Incident };

const LINK_CLASSES = 'py-1 text-xs font-medium underline underline-offset-4';

const NEXT_STEP_PATHS = {
  'replace-host': (host) => `${hostPagePath(host)}&action=replace`,
  'show-host': (host) => hostPagePath(host),
  'show-host-network': (host) => hostPagePath(host, 'network'),
  'show-host-disks': (host) => hostPagePath(host, 'disks'),
  'replace-disk': (osd) => `/storage?replace=${osd}`,
  'show-storage': () => '/storage',
  'show-pool': (pool) => `/storage?name=${encodeURIComponent(pool)}`,
  'show-vm': (vm) => `/vms?name=${encodeURIComponent(vm)}`,
  'show-cluster-backups': () => '/backups',
  'show-vm-backups': () => '/backups',
} as const satisfies Record<Exclude<NextStep['action'], 'show-help'>, (target: string) => string>;

export const incidentPath = ({ id }: Pick<Incident, 'id'>): string => `/incidents?id=${id}`;

export const IncidentMessage = ({ incident }: IncidentProps) => (
  <StatusMessage
    topic="cluster"
    tone={incident.severity}
    role={incident.severity === 'critical' ? 'alert' : 'status'}
    title={incident.title}
    actions={<Actions incident={incident} />}
  >
    <p>
      <Summary incident={incident} />
    </p>
  </StatusMessage>
);

type IncidentCardProps = IncidentProps & {
  /** Omits the advice, and on a phone also the summary. The incident's own page has both. */
  readonly isBrief?: boolean;
  /** Replaces the link to the incident's timeline. */
  readonly children?: ReactNode;
};

export const IncidentCard = ({ incident, isBrief = false, children }: IncidentCardProps) => {
  const isOpen = incident.until === null;
  const style = TONE_STYLES[isOpen ? incident.severity : 'neutral'];
  return (
    <article
      aria-label={incident.title}
      className={`flex flex-wrap items-center gap-x-3 gap-y-1 rounded-xl border px-4 py-2 ${style.fill} ${style.edge}`}
    >
      <style.icon aria-hidden className={`size-5 shrink-0 max-sm:hidden ${style.text}`} />
      <div className="flex min-w-0 grow basis-64 flex-col gap-0.5 wrap-anywhere">
        <h2 className="font-semibold sm:text-base">
          {isOpen ? <span className="sr-only">{incident.severity}: </span> : 'Ended: '}
          {incident.title}
        </h2>
        <p className={isBrief ? 'max-sm:sr-only' : undefined}>
          <Summary incident={incident} />
        </p>
        {isOpen && !isBrief && (
          <p className="text-soft">
            <TextWithTimes text={incident.nextStep.text} />
          </p>
        )}
      </div>
      <div className="flex flex-wrap items-center gap-x-3 gap-y-2">
        <Actions incident={incident}>{children}</Actions>
      </div>
    </article>
  );
};

const Summary = ({ incident: { since, until, effect, response } }: IncidentProps) => (
  <>
    {until === null ? 'Since' : 'From'} <TimeText at={since} />
    {until !== null && (
      <>
        {' '}
        to <TimeText at={until} />
      </>
    )}
    . <TextWithTimes text={`${effect} ${response}`} />
  </>
);

const Actions = ({ incident, children }: IncidentProps & { readonly children?: ReactNode }) => (
  <>
    {incident.until === null && <NextStepButton {...incident.nextStep} />}
    {children ?? (
      <PageLink href={incidentPath(incident)} aria-label={`Timeline: ${incident.title}`} className={LINK_CLASSES}>
        Timeline
      </PageLink>
    )}
  </>
);

const NextStepButton = ({ action, target }: NextStep) => {
  const { status, disabledReasonFor } = usePageContext();
  const check = status.healthChecks.find(({ code }) => code === target);
  const label = NEXT_STEP_LABELS[action];
  const button = action === 'show-help' ? check?.button : { label, href: NEXT_STEP_PATHS[action](target ?? '') };
  if (button === undefined)
    return (
      <DocumentLink to={check?.guide ?? 'troubleshooting/'} className={LINK_CLASSES}>
        {label}
      </DocumentLink>
    );
  const disabledReason = action.startsWith('replace-') ? disabledReasonFor('admin') : null;
  return (
    <Button size="small" disabledReason={disabledReason} onClick={() => navigate(button.href)}>
      {button.label}
    </Button>
  );
};
