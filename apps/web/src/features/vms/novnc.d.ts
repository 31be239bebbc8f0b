/** Type declarations for the parts of noVNC that the VNC console uses. The package does not include types. */
declare module '@novnc/novnc' {
  // biome-ignore lint/style/noDefaultExport: the package has a default export
  export default class Rfb extends EventTarget {
    constructor(target: HTMLElement, channel: WebSocket);
    scaleViewport: boolean;
    background: string;
    disconnect(): void;
    sendCtrlAltDel(): void;
    sendKey(keysym: number, code: string, isDown: boolean): void;
  }
}
