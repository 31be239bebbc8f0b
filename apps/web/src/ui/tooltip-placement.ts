type Box = {
  readonly left: number;
  readonly top: number;
  readonly bottom: number;
  readonly width: number;
  readonly height: number;
};
type PlaceTooltipOptions = {
  readonly trigger: Box;
  readonly popup: Pick<Box, 'width' | 'height'>;
  readonly viewport: Pick<Box, 'width' | 'height'>;
};

const GAP = 6;
const VIEWPORT_MARGIN = 8;

/**
 * Returns the position of a tooltip, in pixels. The tooltip is centered above the trigger, or below it if there is no
 * space above, and stays within the left and right edges of the viewport.
 */
export const placeTooltip = ({ trigger, popup, viewport }: PlaceTooltipOptions): { left: number; top: number } => {
  const centered = trigger.left + trigger.width / 2 - popup.width / 2;
  const left = Math.max(VIEWPORT_MARGIN, Math.min(centered, viewport.width - popup.width - VIEWPORT_MARGIN));
  const above = trigger.top - popup.height - GAP;
  return { left: Math.round(left), top: Math.round(above >= VIEWPORT_MARGIN ? above : trigger.bottom + GAP) };
};
