/** The page object that browser tests use for the Log page. */
import type { Locator, Page } from '@playwright/test';

/** The result of measuring how fast the virtualized event list scrolls. */
export type ScrollMetrics = {
  /** The total number of rows in the list. */
  readonly rows: number;
  /** The number of rows that are in the DOM. */
  readonly renderedRows: number;
  /** The median duration of a scroll step, until the next frame has been laid out. */
  readonly medianMs: number;
  readonly maxMs: number;
};

export type EventsPage = {
  readonly events: Locator;
  readonly eventStream: Locator;
  /** Scrolls down until the oldest event is loaded. */
  readonly scrollToEnd: () => Promise<void>;
  /** Jumps between the upper and lower half of the list 120 times, and measures each jump. */
  readonly measureScrolling: () => Promise<ScrollMetrics>;
};

export const createEventsPage = (page: Page): EventsPage => {
  const scrollArea = page.getByRole('region', { name: 'Log, scrollable' });
  return {
    events: page.getByRole('list', { name: 'Log', exact: true }),
    eventStream: page.getByRole('status', { name: 'Event stream' }),
    scrollToEnd: async () => {
      await scrollArea.evaluate(async (element) => {
        const deadline = Date.now() + 120_000;
        while (!element.textContent?.includes('Events are kept for up to 30 days') && Date.now() < deadline) {
          element.scrollTop = element.scrollHeight;
          await new Promise(requestAnimationFrame);
        }
      });
    },
    measureScrolling: () =>
      scrollArea.evaluate(async (element) => {
        const durationsMs: number[] = [];
        for (let step = 0; step < 120; step += 1) {
          const direction = step % 2 === 0 ? 1 : -1;
          await new Promise(requestAnimationFrame);
          const startMs = performance.now();
          // Jump far enough that all visible rows are replaced.
          element.scrollTop = (element.scrollHeight / 2) * (1 + (direction * step) / 130);
          element.dispatchEvent(new Event('scroll'));
          await new Promise((resolve) => {
            const { port1, port2 } = new MessageChannel();
            requestAnimationFrame(() => {
              port1.onmessage = resolve;
              port2.postMessage(null);
            });
          });
          durationsMs.push(performance.now() - startMs);
        }
        const sorted = durationsMs.toSorted((a, b) => a - b);
        const items = element.querySelectorAll('li');
        return {
          rows: Number(items[0]?.getAttribute('aria-setsize') ?? 0),
          renderedRows: items.length,
          medianMs: Math.round((sorted[Math.floor(sorted.length / 2)] ?? 0) * 10) / 10,
          maxMs: Math.round((sorted.at(-1) ?? 0) * 10) / 10,
        };
      }),
  };
};
