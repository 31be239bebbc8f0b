import { describe, expect, it } from 'vitest';
import { placeTooltip } from './tooltip-placement';

const viewport = { width: 360, height: 640 };
const popup = { width: 200, height: 40 };
const trigger = (left: number, top: number) => ({ left, top, bottom: top + 20, width: 40, height: 20 });

describe('placeTooltip', () => {
  it('centers the tooltip above its trigger', () =>
    expect(placeTooltip({ trigger: trigger(160, 300), popup, viewport })).toEqual({ left: 80, top: 254 }));
  it('places the tooltip below when there is no space above', () =>
    expect(placeTooltip({ trigger: trigger(160, 10), popup, viewport }).top).toBe(36));
  it('keeps the tooltip inside the viewport on both sides', () => {
    expect(placeTooltip({ trigger: trigger(0, 300), popup, viewport }).left).toBe(8);
    expect(placeTooltip({ trigger: trigger(320, 300), popup, viewport }).left).toBe(152);
  });
});
