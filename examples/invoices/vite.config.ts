import { defineConfig } from "vite";

// `npm run dev` sets CAIRN_URL. Every visitor of the page can read PUBLIC_TOKEN.
const { CAIRN_URL, PUBLIC_TOKEN } = process.env;
if (!CAIRN_URL)
  throw new Error("set CAIRN_URL to the URL of your company's node; its other nodes may follow after commas");

export default defineConfig({
  root: "web",
  clearScreen: false,
  // Cairn is a linked folder here, so its hook would not find this project's React.
  resolve: { dedupe: ["react"] },
  define: { NODES: JSON.stringify(CAIRN_URL.split(",")), TOKEN: JSON.stringify(PUBLIC_TOKEN) ?? "undefined" },
  // The node accepts only the origins in package.json, so the port is fixed. The key files outside of web/ are not served.
  server: { port: 5173, strictPort: true, fs: { allow: ["."] } },
  build: { outDir: "../dist", emptyOutDir: true },
});
