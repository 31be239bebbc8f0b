import { Check } from 'lucide-react';
import { type ReactNode, useEffect, useId, useRef } from 'react';

type WizardStepProps = {
  readonly number: number;
  readonly title: string;
  /** `waiting` means that an earlier step is not done yet. */
  readonly state: 'done' | 'active' | 'waiting';
  readonly children?: ReactNode;
};

const BADGE_CLASSES = {
  done: 'bg-ok-soft text-ok',
  active: 'bg-accent text-on-accent',
  waiting: 'bg-raised text-faint',
} as const satisfies Record<WizardStepProps['state'], string>;
const STATE_LABELS = { done: 'done', active: 'now', waiting: 'later' } as const satisfies Record<
  WizardStepProps['state'],
  string
>;

/** One numbered step of a wizard, with its heading and content. Render it inside an `ol` element. */
export const WizardStep = ({ number, title, state, children }: WizardStepProps) => {
  const headingId = useId();
  const heading = useRef<HTMLHeadingElement>(null);
  const previousState = useRef(state);
  useEffect(() => {
    // The button that advanced the wizard has been removed and the focus was lost, so focus the new step.
    if (previousState.current === 'waiting' && state !== 'waiting' && document.activeElement === document.body)
      heading.current?.focus({ preventScroll: true });
    previousState.current = state;
  }, [state]);
  return (
    <li
      aria-labelledby={headingId}
      aria-current={state === 'active' ? 'step' : undefined}
      className="flex min-w-0 flex-col gap-3 sm:flex-row sm:gap-4"
    >
      <div className="flex min-w-0 grow flex-col gap-3">
        <h3
          ref={heading}
          id={headingId}
          tabIndex={-1}
          className={`rounded-sm flex items-center gap-3 font-semibold ${state === 'waiting' ? 'text-soft' : ''}`}
        >
          <span
            aria-hidden
            className={`grid size-6 shrink-0 place-items-center rounded-full text-xs font-semibold ${BADGE_CLASSES[state]}`}
          >
            {state === 'done' ? <Check className="size-3.5" /> : number}
          </span>
          {title}
          <span className="sr-only">, {STATE_LABELS[state]}</span>
        </h3>
        {children && <div className="flex min-w-0 flex-col gap-4 sm:pl-9">{children}</div>}
      </div>
    </li>
  );
};
