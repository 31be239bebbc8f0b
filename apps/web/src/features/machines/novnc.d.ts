/** What is used of noVNC, which brings no types. */
declare module '@novnc/novnc' {
  // biome-ignore lint/style/noDefaultExport: as the package has it
  export default class Rfb extends EventTarget {
    constructor(target: HTMLElement, channel: WebSocket);
    scaleViewport: boolean;
    background: string;
    disconnect(): void;
    sendCtrlAltDel(): void;
    sendKey(keysym: number, code: string, isDown: boolean): void;
  }
}
