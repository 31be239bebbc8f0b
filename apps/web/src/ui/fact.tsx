import type { ReactNode } from 'react';

type FactProps = {
  readonly name: string;
  /** Spans both columns of the list. */
  readonly wide?: boolean;
  readonly children: ReactNode;
};

/** A term and its value. Render it inside a `dl` element. */
export const Fact = ({ name, wide = false, children }: FactProps) => (
  <div className={`flex min-w-0 flex-col gap-0.5 ${wide ? 'col-span-2' : ''}`}>
    <dt className="text-xs text-faint">{name}</dt>
    <dd>{children}</dd>
  </div>
);
