/** The page "Events and audit" by what a person reads on it. */
import type { Locator, Page } from '@playwright/test';

export type ScrollFigures = {
  /** Rows in the list, and how many of them are in the page. */
  readonly rows: number;
  readonly inPage: number;
  /** Work of the page for one step of scrolling, to the next frame's layout. */
  readonly medianMs: number;
  readonly mostMs: number;
};

export type RecordsPage = {
  readonly events: Locator;
  readonly eventStream: Locator;
  readonly audit: Locator;
  /** Scrolls down until no older event follows. */
  readonly readToTheEnd: () => Promise<void>;
  /** Scrolls from the end to the top and back in steps of a screen. */
  readonly measureScrolling: () => Promise<ScrollFigures>;
};

export const createRecordsPage = (page: Page): RecordsPage => {
  const box = page.getByRole('region', { name: 'Events, scrollable' });
  return {
    events: page.getByRole('list', { name: 'Events', exact: true }),
    eventStream: page.getByRole('status', { name: 'Event stream' }),
    audit: page.getByRole('list', { name: 'Audit log' }),
    readToTheEnd: async () => {
      await box.evaluate(async (element) => {
        const until = Date.now() + 120_000;
        while (!element.textContent?.includes('Events are kept for 30 days') && Date.now() < until) {
          element.scrollTop = element.scrollHeight;
          await new Promise(requestAnimationFrame);
        }
      });
    },
    measureScrolling: () =>
      box.evaluate(async (element) => {
        const tooks: number[] = [];
        for (let step = 0; step < 120; step += 1) {
          const down = step % 2 === 0 ? 1 : -1;
          await new Promise(requestAnimationFrame);
          const from = performance.now();
          // Far jumps: every row on the screen is another one.
          element.scrollTop = (element.scrollHeight / 2) * (1 + (down * step) / 130);
          element.dispatchEvent(new Event('scroll'));
          await new Promise((resolve) => {
            const { port1, port2 } = new MessageChannel();
            requestAnimationFrame(() => {
              port1.onmessage = resolve;
              port2.postMessage(null);
            });
          });
          tooks.push(performance.now() - from);
        }
        const sorted = tooks.toSorted((a, b) => a - b);
        const items = element.querySelectorAll('li');
        return {
          rows: Number(items[0]?.getAttribute('aria-setsize') ?? 0),
          inPage: items.length,
          medianMs: Math.round((sorted[Math.floor(sorted.length / 2)] ?? 0) * 10) / 10,
          mostMs: Math.round((sorted.at(-1) ?? 0) * 10) / 10,
        };
      }),
  };
};
