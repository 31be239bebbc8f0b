import type { HealthCheck } from '@quorate/core/health/health-check';
import { isAction } from '@quorate/core/steps/actions';
import { type ReactNode, useState } from 'react';
import { Button } from '../ui/button';
import { TONE_STYLES } from '../ui/tone';
import { DocumentLink } from './document-link';
import { StepButton } from './step-button';
import { TextWithTimes } from './text-with-times';

type HealthCheckListProps = {
  readonly label: string;
  readonly checks: readonly HealthCheck[];
  readonly renderAction?: (check: HealthCheck) => ReactNode;
};

/** Lists failing health checks. Only advice has a button, because the incident of any other check has the next step. */
export const HealthCheckList = ({ label, checks, renderAction }: HealthCheckListProps) => (
  <ul aria-label={label} className="divide-y divide-line">
    {checks.map((check) => (
      <Item key={`${check.code}-${check.subject}`} check={check} action={renderAction?.(check)} />
    ))}
  </ul>
);

const Item = ({ check, action }: { readonly check: HealthCheck; readonly action: ReactNode }) => {
  const { severity, title, impact, evidence, remedy, steps, guide = '' } = check;
  const isAdvice = severity === 'info';
  const style = TONE_STYLES[isAdvice ? 'neutral' : severity];
  const [isOpen, setIsOpen] = useState(false);
  const observed = `Observed: ${evidence}`;
  return (
    <li className="flex gap-3 px-4 py-2">
      <style.icon aria-hidden className={`mt-1.5 size-4 shrink-0 ${style.text}`} />
      <div className="flex min-w-0 grow flex-wrap items-start gap-x-4 gap-y-1">
        <div className="min-w-0 grow basis-96 py-1 wrap-anywhere">
          <h3 className="font-medium">
            {!isAdvice && <span className="sr-only">{severity}: </span>}
            {title}
          </h3>
          <div className="max-w-3xl text-soft">
            {[
              ...(isAdvice ? [] : [observed]),
              ...(isOpen ? [impact, ...(isAdvice ? [observed] : []), remedy] : []),
            ].map((text) => (
              <p key={text}>
                <TextWithTimes text={text} steps={steps} />
              </p>
            ))}
            {isOpen && <DocumentLink to={guide}>Documentation</DocumentLink>}
          </div>
        </div>
        <div className="flex flex-wrap items-center gap-1">
          {isAdvice && check.action !== undefined && isAction(check.action) && <StepButton action={check.action} />}
          <Button
            size="small"
            variant="quiet"
            aria-expanded={isOpen}
            aria-label={`Details: ${title}`}
            onClick={() => setIsOpen(!isOpen)}
          >
            Details
          </Button>
          {action}
        </div>
      </div>
    </li>
  );
};
