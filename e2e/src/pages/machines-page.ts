/** The pages of machines, by what a person reads on them. */
import type { Page } from '@playwright/test';
import { expectPage } from '../harness/expect-page';

export const createMachinesPage = (page: Page) => {
  const press = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();
  const terminal = page.locator('.xterm-rows');
  const screen = page.getByRole('application', { name: /^VNC console of/ });
  return {
    press,
    terminal,
    screen,
    state: page.getByRole('status', { name: 'State' }),
    connection: page.getByRole('status', { name: 'Connection' }),
    tab: (name: string): Promise<void> =>
      page.getByRole('navigation', { name: 'VM sections' }).getByRole('link', { name, exact: true }).click(),
    /** A line, into the serial console. */
    type: async (line: string): Promise<void> => {
      await page.locator('.xterm-screen').click();
      await page.keyboard.type(`${line}\n`);
    },
    /** How many pixels of the screen are not black. */
    litPixels: (): Promise<number> =>
      screen.evaluate((canvas: HTMLCanvasElement) => {
        const pixels =
          canvas.width === 0
            ? []
            : (canvas.getContext('2d')?.getImageData(0, 0, canvas.width, canvas.height).data ?? []);
        return pixels.filter((value, at) => at % 4 === 2 && value > 0).length;
      }),
    confirm: async (name: string, verb: string): Promise<void> => {
      await expectPage(page.getByRole('button', { name: verb, exact: true })).toBeDisabled();
      await page.getByRole('alertdialog').getByRole('textbox').fill(name);
      await press(verb);
    },
  };
};
export type MachinesPage = ReturnType<typeof createMachinesPage>;
