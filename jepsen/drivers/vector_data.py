"""The data sets of vector_bench.py. `.ci/tools vectors` installs their sources."""

import gzip
from collections.abc import Callable
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

Vectors = NDArray[np.float32]
MODEL = "Xenova/all-MiniLM-L6-v2"
TEXTS_PER_BATCH = 32


@dataclass(frozen=True)
class Metric:
    name: str
    operator: str

    def nearest(self, rows: Vectors, queries: Vectors, count: int) -> list[set[int]]:
        """The positions of each query's nearest rows, by exact search. Rows that tie with the last one are included."""
        exact = rows.astype(np.float64)
        squares = np.einsum("ij,ij->i", exact, exact)
        answers = []
        for start in range(0, len(queries), 100):
            scores = -(queries[start : start + 100] @ exact.T)
            if self.name == "l2":
                scores += squares / 2
            elif self.name == "cosine":
                scores /= np.sqrt(squares)

            last = min(count, len(rows)) - 1
            answers += [set(np.flatnonzero(row <= np.partition(row, last)[last]).tolist()) for row in scores]
        return answers


L2 = Metric("l2", "<->")
COSINE = Metric("cosine", "<=>")
INNER_PRODUCT = Metric("ip", "<#>")


@dataclass(frozen=True)
class DataSet:
    name: str
    metric: Metric
    compute: Callable[[], Vectors]

    def load(self, cache: Path) -> Vectors:
        """All vectors, in random order."""
        path = cache / f"{self.name}.npy"
        if not path.exists():
            cache.mkdir(parents=True, exist_ok=True)
            unfinished = path.with_suffix(".unfinished.npy")
            np.save(unfinished, self.compute())
            unfinished.replace(path)

        vectors: Vectors = np.load(path, mmap_mode="r")
        return vectors


def fashion_images() -> Vectors:
    """Fashion-MNIST's 60,000 training images of 784 pixels."""
    content = gzip.decompress(Path("/usr/share/datasets/fashion-mnist/train-images-idx3-ubyte.gz").read_bytes())
    return np.frombuffer(content, np.uint8, offset=16).reshape(-1, 784).astype(np.float32)


def wordnet_definitions() -> list[str]:
    """The distinct definitions without their examples. Sorting by length keeps a batch's padding small."""
    definitions = set()
    for part in ["noun", "verb", "adj", "adv"]:
        for line in Path(f"/usr/share/wordnet/data.{part}").read_text().splitlines():
            if "|" in line:
                definitions.add(line.split("|")[1].split(";")[0].strip())
    return sorted(definitions, key=lambda text: (len(text), text))


def embed(texts: list[str]) -> Vectors:
    """Unit vectors of 384 dimensions: the normalized mean of each text's token embeddings."""
    # A run with a filled cache needs none of these packages.
    hub, onnxruntime, tokenizers = map(import_module, ["huggingface_hub", "onnxruntime", "tokenizers"])
    onnxruntime.disable_telemetry_events()
    model = onnxruntime.InferenceSession(hub.hf_hub_download(MODEL, "onnx/model.onnx"))
    tokenizer = tokenizers.Tokenizer.from_file(hub.hf_hub_download(MODEL, "tokenizer.json"))
    # The model's file pads to a fixed length. This pads to the longest text of a batch.
    tokenizer.enable_padding()

    sums = []
    for start in range(0, len(texts), TEXTS_PER_BATCH):
        batch = tokenizer.encode_batch(texts[start : start + TEXTS_PER_BATCH])
        ids = np.array([encoding.ids for encoding in batch], np.int64)
        mask = np.array([encoding.attention_mask for encoding in batch], np.int64)
        tokens = model.run(None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": np.zeros_like(ids)})[0]
        sums.append((tokens * mask[..., None]).sum(axis=1, dtype=np.float32))

    vectors: Vectors = np.concatenate(sums)
    vectors /= np.linalg.norm(vectors, axis=1, keepdims=True)
    return vectors


def embedded_glosses() -> Vectors:
    texts = wordnet_definitions()
    print(f"embedding {len(texts):,} definitions once, which takes about 13 CPU minutes", flush=True)
    return embed(texts)[np.random.default_rng(1).permutation(len(texts))]


DATA_SETS = {data.name: data for data in [DataSet("fashion", L2, fashion_images), DataSet("glosses", COSINE, embedded_glosses)]}
