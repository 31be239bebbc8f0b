/** The element ID of the Replicas panel, which receives the focus after the row of a removed replica disappears. */
export const REPLICAS_PANEL_ID = 'members';
