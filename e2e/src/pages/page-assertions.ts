/** Assertions that apply to every dashboard page: accessibility, responsive layout and keyboard order. */
import { expect, type Page } from '@playwright/test';
import { CONTEXT_OPTIONS, saveScreenshot } from '../harness/browser';
import { expectAccessible } from './expect-accessible';

/** The viewport of a small phone. */
export const NARROW_VIEWPORT = { width: 360, height: 780 };
/** The viewport that pages are opened with. */
export const DEFAULT_VIEWPORT = CONTEXT_OPTIONS.viewport;
const WIDE_VIEWPORT = { width: 2560, height: 1300 };
/** Matches open dialogs. It excludes the account menu, a popover that stays in the DOM while it is closed. */
const OPEN_DIALOG = '[role="dialog"]:not([popover]), [role="alertdialog"]';
/** The number of Tab presses between two checks of whether the focus has wrapped around. */
const TAB_BATCH_SIZE = 15;
const MAX_TAB_PRESSES = 450;

/**
 * Waits until the page shows no loading placeholders. They have no accessible name, so this finds them by CSS class.
 */
export const expectLoaded = async (page: Page): Promise<void> => {
  await page.waitForFunction(
    () =>
      document.querySelector(
        'main div[aria-hidden][class*="bg-raised"][class*="animate-pulse"], main[aria-busy="true"]',
      ) === null,
  );
};

/**
 * Asserts that the page is accessible in both color schemes, and does not scroll horizontally in a narrow or a wide
 * viewport. Takes a screenshot of each variant, and then restores the light scheme and the default viewport.
 *
 * If a dialog is open, the wide viewport is skipped, because it does not change the dialog's width. A run with
 * `TEST_EXTENDED=0` checks only the light scheme in the default viewport.
 *
 * @param name - The name of the page in screenshot file names and failure messages.
 */
export const expectAccessibleAndResponsive = async (page: Page, name: string): Promise<void> => {
  await expectLoaded(page);
  if (process.env['TEST_EXTENDED'] === '0') return expectAccessible(page);
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    await saveScreenshot(page, `page-${name}-${colorScheme}`);
    await expectAccessible(page, colorScheme === 'light' ? 'all' : 'colors');
  }
  await page.emulateMedia({ colorScheme: 'light' });
  const hasDialog = (await page.locator(OPEN_DIALOG).count()) > 0;
  for (const size of hasDialog ? [NARROW_VIEWPORT] : [WIDE_VIEWPORT, NARROW_VIEWPORT]) {
    await page.setViewportSize(size);
    await saveScreenshot(page, `page-${name}-${size.width}`);
    // Poll, because elements that are sized by JavaScript adapt to the new viewport after a short delay.
    await expect
      .poll(() => measureHorizontalOverflow(page), {
        message: `horizontal overflow in pixels of ${name} at ${size.width}`,
      })
      .toBe(0);
    // A narrow viewport has different markup: lists become cards, and menus become buttons.
    if (size === NARROW_VIEWPORT) await expectAccessible(page, 'layout');
  }
  await page.setViewportSize(DEFAULT_VIEWPORT);
};

/**
 * Returns the largest horizontal overflow, in pixels, of the document and of any open dialog. Dialogs are measured
 * separately, because they are outside the document flow and their children have their own scrolling.
 */
export const measureHorizontalOverflow = (page: Page): Promise<number> =>
  page.evaluate((dialogSelector) => {
    const boxes = [...document.querySelectorAll(dialogSelector)].flatMap((dialog) => [dialog, ...dialog.children]);
    return Math.max(
      ...[document.documentElement, ...boxes].map(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth),
    );
  }, OPEN_DIALOG);

/** Asserts that the Tab key reaches every interactive element, in document order. */
export const expectTabOrder = async (page: Page): Promise<void> => {
  await installTabTracker(page);
  for (let pressed = 0, hasWrapped = false; !hasWrapped && pressed < MAX_TAB_PRESSES; pressed += TAB_BATCH_SIZE) {
    for (let key = 0; key < TAB_BATCH_SIZE; key += 1) await page.keyboard.press('Tab');
    hasWrapped = await page.evaluate(() => (window as unknown as WindowWithTabTracker).tabTracker.hasWrapped());
  }
  expect(await page.evaluate(() => (window as unknown as WindowWithTabTracker).tabTracker.problems())).toEqual([]);
};

/** The browser's `window` after `installTabTracker` has run. */
type WindowWithTabTracker = {
  readonly tabTracker: { readonly hasWrapped: () => boolean; readonly problems: () => readonly string[] };
};

/** Records each focused element in the browser, and exposes the results as `window.tabTracker`. */
const installTabTracker = (page: Page): Promise<void> =>
  page.evaluate(() => {
    const isTabbable = (element: HTMLElement): boolean => {
      if (element.tabIndex < 0 || element.matches(':disabled') || element.closest('[inert]')) return false;
      // Tab reaches only the checked button of a radio group. The arrow keys reach the others.
      if (element instanceof HTMLInputElement && element.type === 'radio' && !element.checked) return false;
      return element.checkVisibility({ visibilityProperty: true });
    };
    const tabbable = [
      ...document.querySelectorAll<HTMLElement>('a[href], button, input, select, textarea, summary, [tabindex]'),
    ].filter(isTabbable);
    const focused: Element[] = [];
    let hasWrapped = false;
    (document.activeElement as HTMLElement | null)?.blur();
    document.addEventListener('focusin', ({ target }) => {
      // An element gets the event again when the focus returns from the browser's own controls.
      if (!(target instanceof Element) || hasWrapped || target === focused.at(-1)) return;
      if (focused.includes(target)) hasWrapped = true;
      else focused.push(target);
    });
    const describeElement = (element: Element): string => element.outerHTML.slice(0, 200);
    const isBefore = (first: Element, second: Element): boolean =>
      (first.compareDocumentPosition(second) & Node.DOCUMENT_POSITION_FOLLOWING) !== 0;
    const problems = (): readonly string[] => [
      ...(hasWrapped ? [] : ['the focus never wrapped around']),
      // Ignore elements that a live update has removed in the meantime.
      ...tabbable
        .filter((element) => element.isConnected && !focused.includes(element))
        .map((element) => `not reached: ${describeElement(element)}`),
      // Allow one backward jump for the wraparound, because the focus may start in the page's first field.
      ...focused
        .flatMap((element, index) => {
          const next = focused[index + 1];
          if (!next || !element.isConnected || !next.isConnected || isBefore(element, next)) return [];
          return [`out of order: ${describeElement(next)} after ${describeElement(element)}`];
        })
        .slice(1),
    ];
    Object.assign(window, { tabTracker: { hasWrapped: () => hasWrapped, problems } });
  });

/** Returns the console errors after the first `count`, except for a query that a page expects to be refused with 409. */
export const listNewProblems = (problems: readonly string[], count: number): string[] =>
  problems.slice(count).filter((text) => !text.includes('status of 409'));

/** Saves NAME-light.png, NAME-dark.png and NAME-phone.png in .quorate/test/screenshots, if QUORATE_PICTURES=1 is set. */
export const saveScreenshots = async (page: Page, name: string): Promise<void> => {
  if (process.env['QUORATE_PICTURES'] !== '1') return;
  const viewport = page.viewportSize() ?? DEFAULT_VIEWPORT;
  for (const variant of ['dark', 'phone', 'light'] as const) {
    await page.emulateMedia({ colorScheme: variant === 'dark' ? 'dark' : 'light' });
    await page.setViewportSize(variant === 'phone' ? NARROW_VIEWPORT : viewport);
    await expectLoaded(page);
    await saveScreenshot(page, `${name}-${variant}`);
  }
};
