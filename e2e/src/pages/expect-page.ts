/** What must hold on every page, whatever it shows. */
import type { Page } from '@playwright/test';
import { expect } from 'vitest';
import { takePicture } from '../harness/browser';
import { expectAccessible } from './expect-accessible';

export const NARROW = { width: 360, height: 780 };
export const USUAL = { width: 1280, height: 900 };
const WIDE = { width: 2560, height: 1300 };
/** Not the menu of the account, which is there while it is closed. */
const OPEN_DIALOG = '[role="dialog"]:not([popover]), [role="alertdialog"]';
/** Keys pressed before the page is asked what they reached. */
const TABS_AT_ONCE = 15;
const MOST_TABS = 450;

/** Waits until the page shows no loading placeholders. They have no accessible name, so this finds them by CSS class. */
export const expectLoaded = async (page: Page): Promise<void> => {
  await page.waitForFunction(
    () =>
      document.querySelector(
        'main div[aria-hidden][class*="bg-raised"][class*="animate-pulse"], main[aria-busy="true"]',
      ) === null,
  );
};

/**
 * Light and dark, narrow and wide: clean for assistive technology, without sideways scrolling, with pictures. Where a dialog is open that is looked at, and
 * is as wide on a wide screen as on the usual one. Leaves the page as it was opened.
 */
export const expectLooks = async (page: Page, name: string): Promise<void> => {
  await expectLoaded(page);
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    await takePicture(page, `page-${name}-${colorScheme}`);
    await expectAccessible(page, colorScheme === 'light' ? 'all' : 'colours');
  }
  await page.emulateMedia({ colorScheme: 'light' });
  const hasDialog = (await page.locator(OPEN_DIALOG).count()) > 0;
  for (const size of hasDialog ? [NARROW] : [WIDE, NARROW]) {
    await page.setViewportSize(size);
    await takePicture(page, `page-${name}-${size.width}`);
    // What is drawn by measure follows the window a moment later.
    await expect
      .poll(() => sidewaysPixels(page), { message: `pixels of sideways scrolling of ${name} at ${size.width}` })
      .toBe(0);
    // Lists are cards there, and menus are buttons.
    if (size === NARROW) await expectAccessible(page, 'layout');
  }
  await page.setViewportSize(USUAL);
};

/** Of the page, and of a dialog over it: that is in a place of its own, and its parts scroll by themselves. */
export const sidewaysPixels = (page: Page): Promise<number> =>
  page.evaluate((dialogs) => {
    const boxes = [...document.querySelectorAll(dialogs)].flatMap((dialog) => [dialog, ...dialog.children]);
    return Math.max(
      ...[document.documentElement, ...boxes].map(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth),
    );
  }, OPEN_DIALOG);

/** Tab reaches everything that can be used, in the order in which the page is read. */
export const expectTabOrder = async (page: Page): Promise<void> => {
  await startTabbing(page);
  for (let pressed = 0, isThrough = false; !isThrough && pressed < MOST_TABS; pressed += TABS_AT_ONCE) {
    for (let key = 0; key < TABS_AT_ONCE; key += 1) await page.keyboard.press('Tab');
    isThrough = await page.evaluate(() => (window as unknown as Tabbing).tabbing.isThrough());
  }
  expect(await page.evaluate(() => (window as unknown as Tabbing).tabbing.problems())).toEqual([]);
};

type Tabbing = { readonly tabbing: { readonly isThrough: () => boolean; readonly problems: () => readonly string[] } };

const startTabbing = (page: Page): Promise<void> =>
  page.evaluate(() => {
    const isWanted = (element: HTMLElement): boolean => {
      if (element.tabIndex < 0 || element.matches(':disabled') || element.closest('[inert]')) return false;
      // Of a group of radio buttons Tab reaches one; arrow keys do the rest.
      if (element instanceof HTMLInputElement && element.type === 'radio' && !element.checked) return false;
      return element.checkVisibility({ visibilityProperty: true });
    };
    const wanted = [
      ...document.querySelectorAll<HTMLElement>('a[href], button, input, select, textarea, summary, [tabindex]'),
    ].filter(isWanted);
    const seen: Element[] = [];
    let isThrough = false;
    (document.activeElement as HTMLElement | null)?.blur();
    document.addEventListener('focusin', ({ target }) => {
      if (!(target instanceof Element) || isThrough) return;
      if (seen.includes(target)) isThrough = true;
      else seen.push(target);
    });
    const tell = (element: Element): string => element.outerHTML.slice(0, 200);
    const isBefore = (one: Element, other: Element): boolean =>
      (one.compareDocumentPosition(other) & Node.DOCUMENT_POSITION_FOLLOWING) !== 0;
    const problems = (): readonly string[] => [
      ...(isThrough ? [] : ['Tab never came around']),
      // What the live page has taken away meanwhile cannot be reached any more.
      ...wanted
        .filter((element) => element.isConnected && !seen.includes(element))
        .map((element) => `not reached: ${tell(element)}`),
      // Once is the way around: a page may begin in its first field.
      ...seen
        .flatMap((element, index) => {
          const next = seen[index + 1];
          if (!next || !element.isConnected || !next.isConnected || isBefore(element, next)) return [];
          return [`out of order: ${tell(next)} after ${tell(element)}`];
        })
        .slice(1),
    ];
    Object.assign(window, { tabbing: { isThrough: () => isThrough, problems } });
  });
