/** The page object that browser tests use for the VM pages, including the serial console and the VNC console. */
import { expect, type Page } from '@playwright/test';

export const createVmsPage = (page: Page) => {
  const press = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();
  const terminal = page.locator('.xterm-rows');
  const vncConsole = page.getByRole('application', { name: /^VNC console of/ });
  return {
    press,
    terminal,
    vncConsole,
    state: page.getByRole('status', { name: 'State' }),
    connection: page.getByRole('status', { name: 'Connection' }),
    openTab: (name: string): Promise<void> =>
      page.getByRole('navigation', { name: 'VM sections' }).getByRole('link', { name, exact: true }).click(),
    /** Types a line into the serial console. */
    type: async (line: string): Promise<void> => {
      await page.locator('.xterm-screen').click();
      await page.keyboard.type(`${line}\n`);
    },
    /** Counts the pixels of the VNC console that are not black, based on the blue channel. */
    countNonBlackPixels: (): Promise<number> =>
      vncConsole.evaluate((canvas: HTMLCanvasElement) => {
        const pixels =
          canvas.width === 0
            ? []
            : (canvas.getContext('2d')?.getImageData(0, 0, canvas.width, canvas.height).data ?? []);
        return pixels.filter((value, index) => index % 4 === 2 && value > 0).length;
      }),
    /** Checks that the confirm button starts out disabled, types the resource's name, and clicks the button. */
    confirm: async (name: string, buttonLabel: string): Promise<void> => {
      await expect(page.getByRole('button', { name: buttonLabel, exact: true })).toBeDisabled();
      await page.getByRole('alertdialog').getByRole('textbox').fill(name);
      await press(buttonLabel);
    },
  };
};
export type VmsPage = ReturnType<typeof createVmsPage>;
