/** Browser test helpers for the "⋯" action menu of a table row or of a VM's page. */
import type { Locator, Page } from '@playwright/test';

/** Opens the menu of the resource `name`, and returns the menu item with the label `action`. */
export const openAction = async (page: Page, name: string | RegExp, action: string): Promise<Locator> => {
  await page
    .getByRole('button', { name: typeof name === 'string' ? `Actions for ${name}` : name, exact: true })
    .click();
  return page.getByRole('menuitem', { name: action, exact: true });
};

/**
 * Selects `action` in the menu of the resource `name`. A regular expression is matched against the whole label of the
 * menu's button.
 */
export const selectAction = async (page: Page, name: string | RegExp, action: string): Promise<void> => {
  await (await openAction(page, name, action)).click();
};
