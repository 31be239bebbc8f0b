import { createContext, type ReactNode, useContext, useId } from 'react';

/** The name of the current page or tab. A panel with the same title shows it only to screen readers. */
export const ViewName = createContext<string | null>(null);

type PanelProps = {
  /** The element ID, for use as a link or focus target. */
  readonly id?: string;
  readonly title: string;
  /** A short summary or a `Help` icon that is shown next to the title. */
  readonly note?: ReactNode;
  readonly actions?: ReactNode;
  /** Removes the padding, for tables and lists that extend to the edges. */
  readonly flush?: boolean;
  readonly children: ReactNode;
};

/** A titled section of a page. The heading is the section's accessible name. */
export const Panel = ({ id, title, note, actions, flush = false, children }: PanelProps) => {
  const headingId = useId();
  const viewName = useContext(ViewName)?.toLowerCase();
  const isRepeated = title.toLowerCase().replace(/^all /, '') === viewName;
  return (
    <section
      id={id}
      aria-labelledby={headingId}
      className="flex min-w-0 flex-col rounded-xl border border-line bg-surface shadow-panel"
    >
      <div
        className={
          isRepeated && !note && !actions
            ? 'sr-only'
            : 'flex min-h-10 flex-wrap items-center gap-x-3 gap-y-1 border-b border-line px-4 py-1'
        }
      >
        <h2 id={headingId} className={isRepeated ? 'sr-only' : 'text-sm font-semibold'}>
          {title}
        </h2>
        {note && <div className="text-xs text-faint">{note}</div>}
        {actions && <div className="ml-auto flex flex-wrap items-center justify-end gap-2">{actions}</div>}
      </div>
      <div className={`flex min-w-0 grow flex-col ${flush ? '' : 'px-4 py-3'}`}>{children}</div>
    </section>
  );
};
