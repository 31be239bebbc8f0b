'use client';

import { Check } from 'lucide-react';
import { type ReactNode, useEffect, useId, useRef } from 'react';

type WizardStepProps = {
  readonly number: number;
  readonly title: string;
  /** `waiting`: the steps before it come first. */
  readonly state: 'done' | 'active' | 'waiting';
  readonly children?: ReactNode;
};

const marks = {
  done: 'bg-ok-soft text-ok',
  active: 'bg-accent text-on-accent',
  waiting: 'bg-raised text-faint',
} as const satisfies Record<WizardStepProps['state'], string>;
const words = { done: 'done', active: 'now', waiting: 'later' } as const satisfies Record<
  WizardStepProps['state'],
  string
>;

/** One step of a wizard, inside an `ol`: its number, its heading, and what is to be done there. */
export const WizardStep = ({ number, title, state, children }: WizardStepProps) => {
  const headingId = useId();
  const heading = useRef<HTMLHeadingElement>(null);
  const before = useRef(state);
  useEffect(() => {
    // What was pressed to come here is gone, and the focus with it.
    if (before.current === 'waiting' && state !== 'waiting' && document.activeElement === document.body)
      heading.current?.focus({ preventScroll: true });
    before.current = state;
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
            className={`grid size-6 shrink-0 place-items-center rounded-full text-xs font-semibold ${marks[state]}`}
          >
            {state === 'done' ? <Check className="size-3.5" /> : number}
          </span>
          {title}
          <span className="sr-only">, {words[state]}</span>
        </h3>
        {children && <div className="flex min-w-0 flex-col gap-4 sm:pl-9">{children}</div>}
      </div>
    </li>
  );
};
