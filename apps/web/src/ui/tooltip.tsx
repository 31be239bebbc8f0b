import { type ReactNode, useCallback, useEffect, useRef, useState } from 'react';
import { placeTooltip } from './tooltip-placement';

const OPEN_AFTER_MS = 300;
/** The delay is long enough for the pointer to move from the trigger onto the popup. */
const CLOSE_AFTER_MS = 120;

type TooltipProps = {
  readonly text: ReactNode;
  /** Also opens on a click or tap. Set this if the element has no other action. */
  readonly opensOnClick?: boolean;
  /** A single focusable element. */
  readonly children: ReactNode;
};

/**
 * Shows extra text for a focusable element on hover and on focus. Escape and scrolling close it. Do not put essential
 * information only in a tooltip: touch screens do not show it, and screen readers read the element itself.
 *
 * It is built on the browser's Popover API, because the library's tooltip would be a tenth of the page's JavaScript.
 * The position is set through the CSSOM, which the Content-Security-Policy allows.
 */
export const Tooltip = ({ text, opensOnClick = false, children }: TooltipProps) => {
  const [isOpen, setIsOpen] = useState(false);
  const anchor = useRef<HTMLSpanElement>(null);
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  useEffect(() => () => clearTimeout(timer.current), []);

  const scheduleOpen = (open: boolean, afterMs: number): void => {
    clearTimeout(timer.current);
    timer.current = setTimeout(() => setIsOpen(open), afterMs);
  };

  const showPopup = useCallback((popup: HTMLElement | null) => {
    const trigger = anchor.current?.firstElementChild;
    if (!popup || !trigger) return;
    popup.showPopover();
    const { left, top } = placeTooltip({
      trigger: trigger.getBoundingClientRect(),
      popup: popup.getBoundingClientRect(),
      viewport: { width: innerWidth, height: innerHeight },
    });
    popup.style.left = `${left}px`;
    popup.style.top = `${top}px`;
    const stop = new AbortController();
    const close = (): void => setIsOpen(false);
    document.addEventListener('keydown', (event) => event.key === 'Escape' && close(), { signal: stop.signal });
    document.addEventListener('scroll', close, { capture: true, signal: stop.signal });
    return () => stop.abort();
  }, []);

  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: the wrapper only handles events of its focusable child
    <span
      ref={anchor}
      className="contents"
      onPointerEnter={(event) => event.pointerType !== 'touch' && scheduleOpen(true, OPEN_AFTER_MS)}
      onPointerLeave={(event) => event.pointerType !== 'touch' && scheduleOpen(false, CLOSE_AFTER_MS)}
      onPointerDown={() => scheduleOpen(opensOnClick, 0)}
      onFocus={(event) => event.target.matches(':focus-visible') && scheduleOpen(true, 0)}
      onBlur={() => scheduleOpen(false, 0)}
    >
      {children}
      {isOpen && (
        <span
          ref={showPopup}
          popover="manual"
          role="tooltip"
          className="fixed inset-auto m-0 max-w-72 rounded-md border border-line bg-surface px-2.5 py-1.5 text-left font-sans text-xs font-normal whitespace-normal text-ink shadow-float"
        >
          {text}
        </span>
      )}
    </span>
  );
};
