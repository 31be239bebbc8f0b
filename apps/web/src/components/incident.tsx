// Shows incidents in the status line of every page, and as cards on the Overview and Incidents pages.

import type { Incident } from '@quorate/core/api/incidents';
import type { NextStep } from '@quorate/core/health/cause';
import { isAction } from '@quorate/core/steps/actions';
import type { ReactNode } from 'react';
import { pageLink } from '../lib/page-link';
import { TONE_STYLES, type Tone } from '../ui/tone';
import { DocumentLink } from './document-link';
import { usePageContext } from './page-context';
import { PageLink } from './page-link';
import { StatusMessage } from './status-line';
import { StepButton } from './step-button';
import { TextWithTimes } from './text-with-times';
import { TimeText } from './time-text';

type IncidentProps = { readonly incident: Incident };

const LINK_CLASSES = 'py-1 text-xs font-medium underline underline-offset-4';

export const incidentPath = ({ id }: Pick<Incident, 'id'>): string => pageLink('/incidents', { id });

const getTone = ({ isRecovered, severity }: Incident): Tone => (isRecovered ? 'ok' : severity);

/** `order` is the incident's position in the status, which lists the most urgent one first. */
export const IncidentMessage = ({ incident, order }: IncidentProps & { readonly order: number }) => (
  <StatusMessage
    topic="cluster"
    tone={getTone(incident)}
    order={order}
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
  const style = TONE_STYLES[isOpen ? getTone(incident) : 'neutral'];
  return (
    <article
      aria-label={incident.title}
      className={`flex flex-wrap items-center gap-x-3 gap-y-1 rounded-xl border px-4 py-2 ${style.fill} ${style.edge}`}
    >
      <style.icon aria-hidden className={`size-5 shrink-0 max-sm:hidden ${style.text}`} />
      <div className="flex min-w-0 grow basis-64 flex-col gap-0.5 wrap-anywhere">
        <h2 className="font-semibold sm:text-base">
          {isOpen ? !incident.isRecovered && <span className="sr-only">{incident.severity}: </span> : 'Ended: '}
          {incident.title}
        </h2>
        <p className={isBrief ? 'max-sm:sr-only' : undefined}>
          <Summary incident={incident} />
        </p>
        {isOpen && !isBrief && (
          <p className="text-soft">
            <TextWithTimes text={incident.nextStep.text} steps={incident.nextStep.steps} />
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
    {incident.until === null && !incident.isRecovered && <NextStepButton {...incident.nextStep} />}
    {children ?? (
      <PageLink href={incidentPath(incident)} aria-label={`Timeline: ${incident.title}`} className={LINK_CLASSES}>
        Timeline
      </PageLink>
    )}
  </>
);

const NextStepButton = ({ action, target }: NextStep) => {
  const { status } = usePageContext();
  if (action !== 'show-help') return <StepButton action={action} target={target} />;
  const check = status.healthChecks.find(({ code }) => code === target);
  if (check?.action !== undefined && isAction(check.action)) return <StepButton action={check.action} />;
  return (
    <DocumentLink to={check?.guide ?? 'troubleshooting/'} className={LINK_CLASSES}>
      Show how to fix it
    </DocumentLink>
  );
};
